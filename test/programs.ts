/** Finds the programs that some tests need besides Node. */
import { accessSync, constants } from 'node:fs';
import { delimiter, join } from 'node:path';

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

export const CHROMIUM =
  process.env['CHROMIUM'] ??
  findProgram('chromium', 'chromium-browser', 'google-chrome') ??
  ['/Applications/Google Chrome.app/Contents/MacOS/Google Chrome'].find(isExecutable);
