/** Errors about the client libraries of sources. These are optional peer dependencies, which the user has to install. */
import { OptionError } from '../config/options.js';

/**
 * A handler for the failure of an `import()`. A bundler fails on a package that is not installed, unless the import has the
 * comment `webpackIgnore` (webpack, Turbopack) and is directly followed by `.catch` (esbuild).
 * `wanted`: the package and its versions, as `npm install` takes them.
 */
export function explainMissing(queue: string, wanted: string): (error: unknown) => never {
  return (error) => {
    const { code, message } = error as NodeJS.ErrnoException;
    // Vite replaces a missing package with a module that throws
    if (code !== 'ERR_MODULE_NOT_FOUND' && !/^Could not resolve /.test(message)) throw error;
    throw libraryError(queue, wanted, 'needs a package that is not installed');
  };
}

export function libraryError(queue: string, wanted: string, problem: string): OptionError {
  return new OptionError('sources', `sources: reading from ${queue} ${problem}; run: npm install ${wanted}`);
}
