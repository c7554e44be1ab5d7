/** Loads the client library of a source. These are optional peer dependencies, which the user has to install. */
import { OptionError } from '../config/options.js';

/** `wanted`: the package and its versions, as `npm install` takes them. @throws OptionError if it is not installed */
export async function loadLibrary<T>(queue: string, wanted: string, load: () => Promise<T>): Promise<T> {
  try {
    return await load();
  } catch (error) {
    if ((error as NodeJS.ErrnoException).code !== 'ERR_MODULE_NOT_FOUND') throw error;
    throw libraryError(queue, wanted, 'needs a package that is not installed');
  }
}

export function libraryError(queue: string, wanted: string, problem: string): OptionError {
  return new OptionError('sources', `sources: reading from ${queue} ${problem}; run: npm install ${wanted}`);
}
