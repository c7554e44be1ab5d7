/** Reads the entry points of the package with TypeDoc. */
import { readFile } from 'node:fs/promises';
import { Application } from 'typedoc';

const SUPPORTING = 'docs/site/reference/supporting-types';

/**
 * Returns the entry points with their exports, and the supporting types. Run it from the root of the repository.
 * An export has the `name` under which its entry exports it, and TypeDoc's `declaration`.
 */
export async function readEntries() {
  const { exports } = JSON.parse(await readFile('package.json', 'utf8'));
  const entries = Object.entries(exports)
    .filter(([, conditions]) => conditions.types)
    .map(([path, { types }]) => ({
      name: path.replace('.', 'halod'),
      file: `${path.slice(2).replace('.', '-') || 'halod'}.md`,
      folder: /dist\/(.*)\/index/.exec(types)[1],
    }));
  const app = await Application.bootstrap({
    entryPoints: [...entries.map(({ folder }) => `${folder}/index.ts`), `${SUPPORTING}.ts`],
    tsconfig: 'docs/site/reference/tsconfig.json',
    // `NodeCore` is exported for the `halod` command
    exclude: ['**/lib/core/core.ts'],
    excludeExternals: true,
    excludeInternal: true,
    excludeProtected: true,
    // the build checks the types
    skipErrorChecking: true,
    disableGit: true,
    sourceLinkTemplate: '{path}',
    readme: 'none',
    sort: ['source-order'],
  });
  const project = await app.convert();
  const exportsOf = (module) =>
    project.getChildByName([module]).children.map((child) => ({
      name: child.name,
      declaration: child.isReference() ? child.getTargetReflectionDeep() : child,
    }));
  return {
    entries: entries.map((entry) => ({ ...entry, exports: exportsOf(entry.folder) })),
    supporting: exportsOf(SUPPORTING),
  };
}
