/**
 * Many browsers remember that an import has failed, and never ask for that URL again. Their error names the URL, and with another
 * fragment it is another module to them, but the same request to the server. Only the build for pages uses this file, after each
 * `import()` (scripts/bundles.ts), because the bundler of React Native refuses an import whose name is not a constant.
 */

/** It stays the same after a success, so that the module is downloaded once. */
let failures = 0;

export async function importAgain(error: Error): Promise<unknown> {
  const url = /module: (\S+)/.exec(error.message)?.[1];
  if (!url) throw error;
  return import(/* webpackIgnore: true */ /* @vite-ignore */ `${url}#${failures}`).catch(() => {
    failures++;
    throw error;
  });
}
