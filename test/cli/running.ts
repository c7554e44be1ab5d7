/** Runs the `halod` command as a process, and returns its output and exit code. */
import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { createInterface } from 'node:readline';
import { fileURLToPath } from 'node:url';

const MAIN = fileURLToPath(new URL('../../lib/cli/main.js', import.meta.url));

export interface Ended {
  readonly code: number | null;
  readonly stdout: string;
  readonly stderr: string;
}

export interface Running {
  /** Resolves with the next matching line of stdout, and skips the lines before it; rejects if the process ends first. */
  line(matches: (line: string) => boolean): Promise<string>;
  /** Resolves once stderr matches the pattern; rejects if the process ends first. */
  logged(pattern: RegExp): Promise<void>;
  kill(signal: NodeJS.Signals): void;
  readonly ended: Promise<Ended>;
}

interface RunOptions {
  readonly input?: string | Uint8Array;
  /** Standard input is not closed after `input`. */
  readonly staysOpen?: true;
  readonly environment?: Record<string, string>;
  readonly cwd?: string;
}

export function start(args: readonly string[], options: RunOptions = {}): Running {
  const inherited = Object.entries(process.env).filter(([name]) => !name.startsWith('HALOD_'));
  const child = spawn(process.execPath, [MAIN, ...args], {
    env: { ...Object.fromEntries(inherited), NO_COLOR: '1', ...options.environment },
    cwd: options.cwd,
  });
  child.stdin[options.staysOpen ? 'write' : 'end'](options.input ?? '');
  let wake = (): void => {};
  let stdout = '';
  let stderr = '';
  child.stderr.setEncoding('utf8').on('data', (text: string) => {
    stderr += text;
    wake();
  });
  const lines: string[] = [];
  createInterface({ input: child.stdout }).on('line', (line) => {
    stdout += `${line}\n`;
    lines.push(line);
    wake();
  });
  let hasEnded = false;
  const ended = once(child, 'close').then(([code]): Ended => {
    hasEnded = true;
    wake();
    return { code: code as number | null, stdout, stderr };
  });
  return {
    async line(matches) {
      for (;;) {
        const index = lines.findIndex(matches);
        if (index >= 0) return lines.splice(0, index + 1).at(-1)!;
        if (hasEnded) throw new Error(`halod ${args.join(' ')} ended without the line\n${stdout}${stderr}`);
        await new Promise<void>((resolve) => {
          wake = resolve;
        });
      }
    },
    async logged(pattern) {
      while (!pattern.test(stderr)) {
        if (hasEnded) throw new Error(`halod ${args.join(' ')} ended without ${pattern}\n${stdout}${stderr}`);
        await new Promise<void>((resolve) => {
          wake = resolve;
        });
      }
    },
    kill: (signal) => void child.kill(signal),
    ended,
  };
}

/** The tests of a file run at once, and dozens of starting processes would stall the nodes of all tests on the machine. */
const RUNS_MAX = 4;
const runs = new Set<Promise<Ended>>();

/** Waits for its turn if many commands are running. Use `start` for a command that another one has to end. */
export async function run(args: readonly string[], options: RunOptions = {}): Promise<Ended> {
  while (runs.size >= RUNS_MAX) await Promise.race(runs);
  const ended: Promise<Ended> = start(args, options).ended.finally(() => runs.delete(ended));
  runs.add(ended);
  return ended;
}
