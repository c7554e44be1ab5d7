/**
 * The versions of the optional libraries that halod supports. package.json accepts all versions, because npm would
 * otherwise refuse to install halod beside an old library that the app does not use with halod.
 */

export const LIBRARY_RANGES = {
  '@hocuspocus/server': '^4.0.0',
  '@opentelemetry/api': '^1.4.0',
  '@platformatic/kafka': '^2.15.0',
  crossws: '>=0.4.7',
  'graphql-subscriptions': '^3.0.0',
  pg: '^8.11.0',
  redis: '>=5.1.0',
  'socket.io-adapter': '^2.5.5',
  'y-protocols': '^1.0.6',
  yjs: '^13.6.8',
} as const;

type Library = keyof typeof LIBRARY_RANGES;

/** Warns of each library whose version is not supported. That is not an error, because the app may work with it. */
export function checkVersions(...names: Library[]): void {
  for (const name of names) {
    const version = installedVersion(name);
    if (version !== undefined && !satisfies(version, LIBRARY_RANGES[name]))
      process.emitWarning(versionAdvice(name), 'HalodWarning');
  }
}

export function versionAdvice(name: Library): string {
  const [range, found] = [LIBRARY_RANGES[name], installedVersion(name) ?? 'another version'];
  return `halod needs ${name} ${range}, but found ${found}; run: npm install "${name}@${range}"`;
}

/** Undefined if the library has no folder, as when it is part of a bundle. */
export function installedVersion(name: Library): string | undefined {
  try {
    // with `import`, bundlers would follow these calls, and try to include every file that they could read
    const { createRequire } = process.getBuiltinModule('module');
    const { existsSync, readFileSync } = process.getBuiltinModule('fs');
    // many libraries do not export their package.json, so it cannot be resolved directly
    const folders = createRequire(import.meta.url ?? process.argv[1]).resolve.paths(name)!;
    const manifest = folders.map((folder) => `${folder}/${name}/package.json`).find(existsSync);
    return manifest && (JSON.parse(readFileSync(manifest, 'utf8')) as { version: string }).version;
  } catch {
    return undefined;
  }
}

/** `range` is a version after `>=`, or after `^`, which also requires the same major version. */
export function satisfies(version: string, range: string): boolean {
  const [found, lowest] = [version, range].map((text) => text.match(/\d+/g)!.map(Number)) as [number[], number[]];
  const differs = lowest.findIndex((part, index) => part !== found[index]);
  return differs < 0 || (found[differs]! > lowest[differs]! && !(differs === 0 && range.startsWith('^')));
}
