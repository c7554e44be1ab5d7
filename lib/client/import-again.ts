/**
 * Many browsers cache a failed import, and never request that URL again. Their error names the URL, and with a new fragment it is
 * a new module to them, but the same request to the server. Only the browser build calls this, after a failed `import()`
 * (scripts/bundles.ts), because React Native's bundler refuses an import whose name is not a constant.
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
