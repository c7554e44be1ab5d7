/**
 * Bundles the node and the command into `dist/lib/bundled`, because Node.js takes most of a second to load their 500
 * modules one by one. Nothing is minified, so stack traces keep their names.
 *
 * esbuild turns a CommonJS package into an ES module that cannot run. So the folder also has copies of ws and debug as ES
 * modules, which `imports` in package.json gives to bundlers. Node.js loads the installed packages, so that updates reach it.
 */
import { readdir, readFile } from 'node:fs/promises';
import { isBuiltin } from 'node:module';
import { basename, join, relative, resolve, sep } from 'node:path';
import { build, type Metafile, type Plugin } from 'esbuild';
import { inFunctionScope } from './function-scope.js';
import { write, writeFolder } from './output.js';

interface Manifest {
  readonly exports: Record<string, { readonly types?: string; readonly default?: string }>;
  readonly dependencies: object;
  readonly peerDependencies: object;
}

/** esbuild keeps the doc comments of members, and Node.js would keep them in memory. */
const MEMBER_COMMENT = /^ +\/\*\*\s(?:[^*]|\*(?!\/))*\*\/\n/gm;

export async function writeNodeBundle(lib: string, separate: ReadonlySet<string>): Promise<void> {
  const { exports, dependencies, peerDependencies } = JSON.parse(await readFile('package.json', 'utf8')) as Manifest;
  const outdir = resolve(lib, 'bundled');
  const command = resolve(lib, 'cli/main.js');
  const entryPoints: Record<string, string> = {
    command,
    ws: './node_modules/ws/wrapper.mjs',
    debug: './node_modules/debug/src/node.js',
  };
  for (const { types, default: file } of Object.values(exports)) {
    if (file?.includes('/bundled/'))
      entryPoints[basename(file, '.js')] = resolve(lib, relative('dist/lib', types!).replace(/\.d\.ts$/, '.js'));
  }
  const bundle = (shared: readonly string[]) =>
    build({
      entryPoints,
      outdir,
      bundle: true,
      splitting: true,
      platform: 'node',
      format: 'esm',
      external: Object.keys({ ...dependencies, ...peerDependencies }),
      // the native helpers of ws stay out, because some bundlers replace them with empty modules
      define: { 'process.env.WS_NO_BUFFER_UTIL': 'true', 'process.env.WS_NO_UTF_8_VALIDATE': 'true' },
      plugins: [ownModules(outdir, separate), fewChunks(lib, shared), WITHOUT_REQUIRE],
      // `fewChunks` imports modules only to place them, also those of packages that have no side effects
      logOverride: { 'ignored-bare-import': 'silent' },
      metafile: true,
      write: false,
    });
  // the first pass only shows which modules the node shares with the small commands
  const { outputFiles, metafile } = await bundle(modulesInSmallChunks((await bundle([])).metafile));
  const licences = { path: join(outdir, 'LICENSES.txt'), text: await licencesOf(Object.keys(metafile.inputs)) };
  const modules = outputFiles.map(({ path, text }) => {
    const code = text.replace(MEMBER_COMMENT, '');
    if (!basename(path).startsWith('chunk-')) return { path, text: code };
    const { imports } = metafile.outputs[relative('.', path).replaceAll(sep, '/')]!;
    return { path, text: inFunctionScope(code, imports.filter(({ kind }) => kind === 'import-statement').length) };
  });
  const loaders = Object.entries(EXPORTS_OF_INSTALLED).map(([name, exported]) => ({
    path: join(outdir, `installed-${name}.cjs`),
    text: loaderOf(name, exported),
  }));
  await writeFolder(outdir, [...modules, ...loaders, licences]);
  await write(command, "#!/usr/bin/env node\nimport '../bundled/command.js';\n");
}

/** The names that halod imports from each package besides `default`. Node.js finds them only if a CommonJS module spells them out. */
const EXPORTS_OF_INSTALLED = { ws: ['Receiver', 'WebSocket', 'WebSocketServer'], debug: [] };

/**
 * A module that loads the installed package. An app that sets `conditions` in esbuild bundles it too, because that option
 * removes the condition `module`. If the package then cannot run, the copy takes its place.
 */
function loaderOf(name: string, exported: readonly string[]): string {
  return `let loaded;
try {
  loaded = require('${name}');
} catch (error) {
  if (!error.message.startsWith('Dynamic require of')) throw error;
  loaded = require('./${name}.js')${exported.length === 0 ? '.default' : ''};
}
${exported.map((key) => `exports.${key} = loaded.${key};`).join('\n') || 'module.exports = loaded;'}
`;
}

/**
 * What the bundle imports from the separate modules: the errors, so that all entries export the same classes, and the
 * large parts. It includes the small modules that the node shares with the client, because each file slows the start.
 */
const SHARED = /^\.\.\/(?:base\/error|config\/option-error|client\/|adapters\/|.*\/page-files)/;

function ownModules(outdir: string, separate: ReadonlySet<string>): Plugin {
  return {
    name: 'own-modules',
    setup({ onLoad, onResolve }) {
      // Bun replaces ws with a module of its own. That suits the client (`#ws`), but lacks the limits and sockets that a node needs.
      onResolve({ filter: /^ws$/ }, () => ({ path: '#server-ws', external: true }));
      onResolve({ filter: /^debug$/ }, () => ({ path: '#debug', external: true }));
      onResolve({ filter: /^\./ }, ({ path, resolveDir }) => {
        const file = resolve(resolveDir, path);
        const fromBundle = relative(outdir, file).replaceAll(sep, '/');
        if (!separate.has(file) || !SHARED.test(fromBundle)) return undefined;
        return { path: fromBundle, external: true, sideEffects: false };
      });
      // an earlier build may have replaced the compiled file
      onLoad({ filter: /cli.main\.js$/ }, async () => ({ contents: await readFile('lib/cli/main.ts'), loader: 'ts' }));
    },
  };
}

/** The parts that are loaded on demand, and either run inside a node or need much of its code. */
const NEEDS_NODE = /^(?:node|connectors|cli.(?:start.start|backup|plan))\b/;

/**
 * Lets those parts import the whole node, and the other commands all `shared` modules. Otherwise esbuild makes a chunk for
 * each set of parts that share a module, and each file slows the start.
 */
function fewChunks(lib: string, shared: readonly string[]): Plugin {
  return {
    name: 'few-chunks',
    setup({ onLoad, onResolve }) {
      onResolve({ filter: /^\./ }, ({ path, kind, resolveDir }) => {
        const part = relative(lib, resolve(resolveDir, path)).replaceAll(sep, '/');
        const isPart = kind === 'dynamic-import' && (NEEDS_NODE.test(part) || part.startsWith('cli/'));
        return isPart ? { path: part, namespace: 'part' } : undefined;
      });
      onLoad({ filter: /./, namespace: 'part' }, ({ path }) => {
        const imports = (NEEDS_NODE.test(path) ? ['./index.js'] : shared).map(
          (file) => `import ${JSON.stringify(file)};`,
        );
        return { contents: `${imports.join('')} export * from './${path}';`, resolveDir: lib };
      });
    },
  };
}

/** The absolute paths of the modules that the main entry loads from other chunks than the node's, which is the largest. */
function modulesInSmallChunks({ outputs }: Metafile): string[] {
  const [, main] = Object.entries(outputs).find(([path]) => basename(path) === 'halod.js')!;
  const chunks = main.imports.flatMap(({ path }) => outputs[path] ?? []).sort((a, b) => b.bytes - a.bytes);
  return chunks.slice(1).flatMap(({ inputs }) => Object.keys(inputs).map((path) => resolve(path)));
}

/** Packages that the included ones load for features that halod does not use. */
const UNUSED = ['@opentelemetry/api', 'supports-color'];

/** Turns each `require` of a module of Node.js into an `import`. */
const WITHOUT_REQUIRE: Plugin = {
  name: 'without-require',
  setup({ onLoad, onResolve }) {
    onResolve({ filter: /^[^.]/ }, ({ path, kind, namespace }) => {
      if (kind !== 'require-call') return undefined;
      if (namespace === 'required') return { path, namespace: 'imported' };
      return isBuiltin(path) || UNUSED.includes(path) ? { path, namespace: 'required' } : undefined;
    });
    onLoad({ filter: /./, namespace: 'required' }, ({ path }) => ({
      contents: `module.exports = ${isBuiltin(path) ? `require('${path}').builtin` : '{}'};`,
    }));
    onLoad({ filter: /./, namespace: 'imported' }, ({ path }) => ({
      contents: `export { default as builtin } from 'node:${path.replace('node:', '')}';`,
    }));
  },
};

async function licencesOf(inputs: readonly string[]): Promise<string> {
  const folders = new Set(inputs.flatMap((path) => /^.*node_modules\/(?:@[^/]+\/)?[^/]+/.exec(path) ?? []));
  const sections = [...folders].sort().map(async (folder) => {
    const { name, version } = JSON.parse(await readFile(join(folder, 'package.json'), 'utf8')) as Record<
      string,
      string
    >;
    const file = (await readdir(folder)).find((each) => /^licen[cs]e/i.test(each));
    if (file === undefined) throw new Error(`${name} has no licence file, so it cannot be bundled`);
    return `=== ${name} ${version} ===\n\n${await readFile(join(folder, file), 'utf8')}`;
  });
  return ['The files in this folder include the following packages.\n', ...(await Promise.all(sections))].join('\n');
}
