/** The size of a directory in which a running process creates and deletes files. */
import { existsSync, readdirSync, statSync } from 'node:fs';
import { join } from 'node:path';

/** Returns 0 if the directory does not exist. */
export function directoryBytes(directory: string): number {
  if (!existsSync(directory)) return 0;
  const sizes = readdirSync(directory).map((name) => statSync(join(directory, name), { throwIfNoEntry: false })?.size);
  return sizes.reduce((total: number, size) => total + (size ?? 0), 0);
}
