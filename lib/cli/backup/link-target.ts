/** A rename replaces a symbolic link, so a file that is written by renaming has to be written at the link's target. */
import { readlink, realpath } from 'node:fs/promises';
import { dirname, isAbsolute, sep } from 'node:path';

/** Like `realpath`, but the file need not exist yet. @throws Error `ELOOP` if the links form a cycle */
export async function followLinks(path: string): Promise<string> {
  try {
    return await realpath(path);
  } catch (error) {
    if ((error as NodeJS.ErrnoException).code !== 'ENOENT') throw error;
  }
  const target = await readlink(path).catch(() => null);
  if (target === null) return path;
  // `join` would resolve `..` without regard to linked directories
  return followLinks(isAbsolute(target) ? target : dirname(path) + sep + target);
}
