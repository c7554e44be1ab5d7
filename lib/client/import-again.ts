/**
 * Repeats a failed `import()`. Many browsers cache the failure, and never request that URL again. Their error names the URL, so
 * this adds a fragment to it: the browser sees a new module, and the server gets the same request.
 *
 * No module imports this one, because React Native's bundler refuses an import whose name is not a constant. Instead
 * scripts/bundles.ts injects it into the build for browsers.
 */

/** The URL's fragment. It stays the same after a success, so that the module is downloaded only once. */
let failures = 0;

export async function importAgain(error: Error): Promise<unknown> {
  const url = /module: (\S+)/.exec(error.message)?.[1];
  if (!url) throw error;
  return import(/* webpackIgnore: true */ /* @vite-ignore */ `${url}#${failures}`).catch(() => {
    failures++;
    throw error;
  });
}
