/** Loads jose at its first use, because a node without tokens never needs it. */
let jose: Promise<typeof import('jose')> | undefined;

/** Keeps the promise, because Node.js resolves the package again for each `import()`, which is too slow to do for each token. */
export function loadJose(): Promise<typeof import('jose')> {
  jose ??= import('jose');
  return jose;
}
