/** The files of the last release as its users have them once they have followed the upgrade steps. */
import { execFile } from 'node:child_process';
import { promisify } from 'node:util';
import { ROOT } from '../architecture/sources.js';
import { LAST_RELEASE } from './releases.js';
import { UPGRADE_STEPS } from './upgrade-steps.js';

async function git(...args: string[]): Promise<string> {
  return (await promisify(execFile)('git', args, { cwd: ROOT, maxBuffer: 1e8 })).stdout;
}

export async function releasedPaths(): Promise<string[]> {
  return (await git('ls-tree', '-r', '--name-only', LAST_RELEASE.commit)).trim().split('\n');
}

/** @throws Error if a step edits a text that is not in the file */
export async function readReleased(path: string, steps = UPGRADE_STEPS): Promise<string> {
  let text = await git('show', `${LAST_RELEASE.commit}:${path}`);
  for (const { title, edits = [] } of steps) {
    for (const { before, after } of edits.filter(({ page }) => page === path)) {
      if (!text.includes(before)) throw new Error(`the step "${title}" edits a text that ${path} lacks: ${before}`);
      text = text.replaceAll(before, () => after);
    }
  }
  return text;
}
