/** Tests that need more than Node: a browser, a proxy, a server, root. */
import test, { type ExecutionContext } from 'ava';
import { CHROMIUM, findProgram } from './programs.js';

export { findProgram };

type Body = (t: ExecutionContext) => Promise<void> | void;

/**
 * Returns a function that declares serial tests. If what they need is missing, they are skipped, and their titles end with
 * `remedy`. Under `CI` on Linux they fail instead, so that a green run has run them all.
 */
export function testsThatNeed(isThere: unknown, remedy: string): (title: string, body: Body) => void {
  return (title, body) => {
    if (isThere) test.serial(title, body);
    else if (process.env['CI'] && process.platform === 'linux')
      test.serial(title, (t) => t.fail(`this test cannot run: ${remedy}`));
    else test.serial.skip(`${title} (to run it: ${remedy})`, body);
  };
}

export const IS_UNIX = process.platform !== 'win32';

/** For file modes, socket files, pipes and signals. */
export const testOnUnix = testsThatNeed(IS_UNIX, 'use Linux or macOS');
export const testWithChromium = testsThatNeed(CHROMIUM, 'install Chromium or Chrome, or set CHROMIUM to its path');
export const testWithOpenssl = testsThatNeed(findProgram('openssl'), 'install openssl');
export const testWithBash = testsThatNeed(findProgram('bash'), 'install bash');
export const testWithPython = testsThatNeed(findProgram('python3'), 'install Python 3');
