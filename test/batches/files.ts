/** Finds compiled test files, by their paths from `FOLDER`. The build has deleted those whose source is gone. */
import { readdirSync } from 'node:fs';
import { relative, sep } from 'node:path';
import { FOLDER, isLong, suiteOf } from './lanes.js';

const FILES = readdirSync(FOLDER, { recursive: true, encoding: 'utf8' })
  .map((file) => file.replaceAll(sep, '/'))
  .filter((file) => file.endsWith('.test.js'))
  .sort();

export function filesOf(suite: string): string[] {
  const files = FILES.filter((file) => suiteOf(file) === suite);
  return files.length > 0 ? files : exit(`${FOLDER} has no ${suite} tests`);
}

/** Each path names the source of a test file, or a folder, which stands for its quick and medium tests. */
export function filesAt(paths: readonly string[]): string[] {
  const found = paths.flatMap((path) => {
    const name = relative('test', path).replaceAll(sep, '/').replace(/\.ts$/, '.js');
    if (FILES.includes(name)) return [name];
    const files = FILES.filter((file) => (name === '' || file.startsWith(`${name}/`)) && !isLong(file));
    return files.length > 0 ? files : exit(`${path} is neither a test file nor a folder with quick or medium tests`);
  });
  return [...new Set(found)];
}

function exit(message: string): never {
  console.error(message);
  process.exit(2);
}
