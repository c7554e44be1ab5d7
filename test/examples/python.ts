/** Runs programs that use the Python client, for tests that several languages share. Its own tests are in test/python. */
import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { existsSync } from 'node:fs';
import { join } from 'node:path';
import { createInterface } from 'node:readline';
import type { ExecutionContext } from 'ava';
import { ROOT } from '../architecture/sources.js';
import { within } from '../node/running.js';

const CLIENT_FOLDER = join(ROOT, 'examples/python');
/** It has httpx once `test/python/install` has run. Otherwise the client uses urllib. */
const WITH_HTTPX = join(ROOT, 'node_modules/.python/bin/python');

/** `take` reads some messages, and `raised` returns the error of a call. */
const PRELUDE = `
import json, sys, time
from itertools import islice
from halod import Halod, HalodError
urls = sys.argv[1:]
halod = Halod(*urls)
def say(value): print(json.dumps(value))
def take(count, messages): return list(islice(messages, count))
def data(messages): return [m["data"] for m in messages]
def raised(call):
    try: call()
    except HalodError as error: return error
`;

export interface PythonProgram {
  /** What it has passed to `say` so far. */
  readonly said: unknown[];
  /** Resolves with all that it has said. */
  ended(timeoutMs?: number): Promise<unknown[]>;
  kill(): Promise<unknown>;
}

export function python(
  t: ExecutionContext,
  urls: readonly string[],
  code: string,
  folder = CLIENT_FOLDER,
): PythonProgram {
  const child = spawn(existsSync(WITH_HTTPX) ? WITH_HTTPX : 'python3', ['-u', '-c', PRELUDE + code, ...urls], {
    env: {
      ...process.env,
      PYTHONPATH: folder,
      PYTHONDONTWRITEBYTECODE: '',
      PYTHONPYCACHEPREFIX: join(ROOT, 'node_modules/.cache/python'),
    },
    stdio: ['ignore', 'pipe', 'inherit'],
  });
  const closed = once(child, 'close');
  const said: unknown[] = [];
  createInterface({ input: child.stdout }).on('line', (line) => said.push(JSON.parse(line)));
  const kill = (): Promise<unknown> => {
    child.kill('SIGKILL');
    return closed;
  };
  t.teardown(kill);
  const ended = async (timeoutMs?: number): Promise<unknown[]> => {
    t.is((await within(closed, 'the end of the Python program', timeoutMs))[0], 0);
    return said;
  };
  return { said, ended, kill };
}
