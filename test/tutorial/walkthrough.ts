/** Follows a page of the manual as its reader would: writes its files, applies its diffs and runs its commands. */
import assert from 'node:assert/strict';
import { execFile, spawn } from 'node:child_process';
import { once } from 'node:events';
import { readFile, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { promisify } from 'node:util';
import { environment } from '../package/packed.js';

/** A block of code, and the file that it belongs to if the text before it ends with "`name`:". */
const BLOCK = /(?:`([\w./]+)`:\n\n)?^```(\w+)\n(.*?)^```/gms;
const STARTS_SERVER = /^npx (tsx|halod) /m;
/** Stands in the page for the process id that the first server has printed. */
const EXAMPLE_PID = '12345';
const env = { ...environment, npm_config_prefer_offline: 'true', npm_config_audit: 'false' };

interface RunningServer {
  /** Its first output. */
  readonly printed: Promise<string>;
  stop(): Promise<unknown>;
}

export class Walkthrough {
  #folder: string;
  readonly #servers: RunningServer[] = [];

  constructor(folder: string) {
    this.#folder = folder;
  }

  /** The working directory, which a `cd` in the page changes. */
  get folder(): string {
    return this.#folder;
  }

  /** The first output of the command that was started last. */
  get lastPrinted(): Promise<string> {
    return this.#servers.at(-1)!.printed;
  }

  async follow(markdown: string): Promise<void> {
    for (const [, file, language, code = ''] of markdown.matchAll(BLOCK)) {
      if (language === 'sh' && STARTS_SERVER.test(code)) await this.startServers(code.match(/^[^#\n].*/gm)!);
      else if (language === 'sh') await this.run(await this.#withRealPid(code));
      else if (language === 'text') assert.equal(await this.#servers[0]?.printed, await this.#withRealPid(code));
      else if (file === undefined) assert.fail(`the page names no file for this block:\n${code}`);
      else if (language === 'diff') await this.edit(file, sideOf(code, '-'), sideOf(code, '+'));
      else await writeFile(join(this.#folder, file), code);
    }
  }

  async run(script: string): Promise<void> {
    // The output goes to stderr so that it is part of the error's message, and stdout has only the final directory.
    const args = ['-ec', `{\n${script}\n} >&2\npwd`];
    this.#folder = (await promisify(execFile)('bash', args, { cwd: this.#folder, env })).stdout.trim();
  }

  async edit(file: string, before: string, after: string): Promise<void> {
    const parts = (await readFile(join(this.#folder, file), 'utf8')).split(before);
    assert.equal(parts.length, 2, `${file} must contain this exactly once:\n${before}`);
    await writeFile(join(this.#folder, file), parts.join(after));
  }

  /** Resolves once each server has printed something. */
  async startServers(commands: readonly string[]): Promise<void> {
    this.#servers.push(...commands.map((command) => startServer(command, this.#folder)));
    await Promise.all(this.#servers.map(({ printed }) => printed));
  }

  /** Like Ctrl-C in the terminal of each server. */
  async stopServers(): Promise<void> {
    await Promise.all(this.#servers.splice(0).map((server) => server.stop()));
  }

  async #withRealPid(text: string): Promise<string> {
    const example = new RegExp(`(?<= )${EXAMPLE_PID}\\b`);
    if (!example.test(text)) return text;
    const pid = /process (\d+)/.exec((await this.#servers[0]?.printed) ?? '')?.[1];
    assert.ok(pid, 'no server has printed its process id');
    return text.replace(example, pid);
  }
}

/** The text before (`-`) or after (`+`) the change. */
function sideOf(diff: string, sign: '-' | '+'): string {
  const lines = diff.split('\n').filter((line) => line.startsWith(' ') || line.startsWith(sign));
  return lines.map((line) => line.slice(1)).join('\n');
}

function startServer(command: string, cwd: string): RunningServer {
  // npx does not pass signals on, so the server gets a process group of its own, as it does in a terminal.
  const child = spawn('bash', ['-c', command], { cwd, env, detached: true, stdio: ['ignore', 'pipe', 'inherit'] });
  const closed = once(child, 'close');
  return {
    printed: Promise.race([
      once(child.stdout, 'data', { signal: AbortSignal.timeout(180_000) }).then(String),
      closed.then(() => assert.fail(`"${command}" ended before it printed anything`)),
    ]),
    stop: () => {
      if (child.exitCode === null && child.signalCode === null) process.kill(-child.pid!, 'SIGINT');
      return closed;
    },
  };
}
