/** A framework's app, installed with the packed halod, and the processes that its commands start. */
import { spawn } from 'node:child_process';
import { cp, readFile, writeFile } from 'node:fs/promises';
import { delimiter, dirname, join } from 'node:path';
import type { ExecutionContext } from 'ava';
import { ROOT } from '../architecture/sources.js';
import { within } from '../node/running.js';
import { environment, pack } from '../package/packed.js';
import { QuietLog } from '../quiet-log.js';

const COMMAND_TIMEOUT_MS = 600_000;
const VARIABLES = {
  // with these, frameworks behave differently than on a developer's machine
  CI: undefined,
  NODE_ENV: undefined,
  HOST: '127.0.0.1',
  HOSTNAME: '127.0.0.1',
  ASTRO_TELEMETRY_DISABLED: '1',
  ASTRO_DISABLE_UPDATE_CHECK: 'true',
  NEXT_TELEMETRY_DISABLED: '1',
  NUXT_TELEMETRY_DISABLED: '1',
  NO_UPDATE_NOTIFIER: '1',
};

export interface AppCommand {
  readonly output: string;
  /** Resolves with the exit code, once the command's children have ended too. */
  readonly ended: Promise<number | null>;
  /** Signals all of its processes, as a terminal does. */
  kill(signal: NodeJS.Signals): void;
  /** Signals only the process that was started, as a container's runtime does. */
  killFirst(signal: NodeJS.Signals): void;
}

export class FrameworkApp {
  readonly folder: string;
  readonly #t: ExecutionContext;
  readonly #logs: QuietLog[] = [];

  private constructor(t: ExecutionContext, folder: string) {
    this.#t = t;
    this.folder = folder;
  }

  /** `source` is the app's folder, relative to the repository. */
  static async install(t: ExecutionContext, source: string): Promise<FrameworkApp> {
    const { folder, packed } = await pack(t);
    const app = new FrameworkApp(t, join(folder, 'app'));
    const filter = (path: string): boolean => !path.endsWith('node_modules');
    await cp(join(ROOT, source), app.folder, { recursive: true, filter });
    await app.run(`npm install --prefer-offline --ignore-scripts --no-audit --no-fund ../${packed.filename}`);
    return app;
  }

  start(line: string, variables: Record<string, string> = {}): AppCommand {
    const PATH = [join(this.folder, 'node_modules/.bin'), dirname(process.execPath), environment['PATH']].join(
      delimiter,
    );
    const env = { ...environment, ...VARIABLES, PATH, ...variables };
    const log = new QuietLog(/^refused a visitor/);
    this.#logs.push(log);
    const child = spawn('sh', ['-c', `exec ${line}`], { cwd: this.folder, env, detached: true });
    const command = {
      output: '',
      ended: new Promise<number | null>((resolve) => child.once('close', resolve)),
      killFirst: (signal: NodeJS.Signals): void => void child.kill(signal),
      kill(signal: NodeJS.Signals): void {
        try {
          if (!child.stdout.closed) process.kill(-child.pid!, signal);
        } catch {
          // it has just ended
        }
      },
    };
    for (const stream of [child.stdout, child.stderr]) stream.on('data', (text) => (command.output += text));
    log.watch(child.stdout, child.stderr);
    this.#t.teardown(async () => {
      command.kill('SIGKILL');
      await command.ended;
      if (!this.#t.passed) this.#t.log(`$ ${line}\n${command.output.slice(-3_000)}`);
    });
    return command;
  }

  async run(line: string, variables: Record<string, string> = {}): Promise<void> {
    const command = this.start(line, variables);
    this.#t.is(await within(command.ended, line, COMMAND_TIMEOUT_MS), 0, command.output);
  }

  /** Checks that no command so far has printed a warning of halod. */
  checkQuiet(): void {
    for (const log of this.#logs) log.check(this.#t);
  }

  async edit(file: string, before: string, after: string): Promise<void> {
    const path = join(this.folder, file);
    await writeFile(path, (await readFile(path, 'utf8')).replace(before, after));
  }
}
