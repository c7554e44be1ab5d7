/** Tests that need more than Node: a browser, a proxy, a server, root. */
import { accessSync, constants } from 'node:fs';
import { delimiter, join } from 'node:path';
import test, { type ExecutionContext } from 'ava';

type Body = (t: ExecutionContext) => Promise<void> | void;

/** Debian installs servers in `sbin`, which is not on the PATH of ordinary users. */
const FOLDERS = [...(process.env['PATH'] ?? '').split(delimiter), '/usr/sbin', '/sbin'];

/** The path of the first of these programs that is installed. */
export function findProgram(...names: string[]): string | undefined {
  return names.flatMap((name) => FOLDERS.map((folder) => join(folder, name))).find(isExecutable);
}

function isExecutable(path: string): boolean {
  try {
    accessSync(path, constants.X_OK);
    return true;
  } catch {
    return false;
  }
}

/**
 * Returns a function that declares serial tests. If what they need is missing, they are skipped, and their titles end with
 * `remedy`. Under `CI` they fail instead, so that a green run has run them all.
 */
export function testsThatNeed(isThere: unknown, remedy: string): (title: string, body: Body) => void {
  return (title, body) => {
    if (isThere) test.serial(title, body);
    else if (process.env['CI']) test.serial(title, (t) => t.fail(`this test cannot run: ${remedy}`));
    else test.serial.skip(`${title} (to run it: ${remedy})`, body);
  };
}
