/** Compiles Svelte components for a test, and imports the result. */
import { readFile } from 'node:fs/promises';
import { fileURLToPath } from 'node:url';
import { build, type PluginBuild } from 'esbuild';
import { compile, compileModule } from 'svelte/compiler';

/** `entry` may import the `components` by their names. `name` tells the output apart from that of other tests. */
export async function loadSvelte(
  name: string,
  generate: 'server' | 'client',
  entry: string,
  components: Record<string, string>,
) {
  const resolveDir = fileURLToPath(new URL('.', import.meta.url));
  const output = new URL(`${name}-${generate}.mjs`, import.meta.url);
  const setup = (plugin: PluginBuild): void => {
    plugin.onResolve({ filter: /^\w+\.svelte$/ }, ({ path }) => ({ path, namespace: 'svelte' }));
    plugin.onLoad({ filter: /./, namespace: 'svelte' }, ({ path }) => ({
      contents: compile(components[path]!, { generate, filename: path, dev: true }).js.code,
      resolveDir,
    }));
    // libraries ship their components and runes uncompiled
    plugin.onLoad({ filter: /\.svelte(\.js)?$/ }, async ({ path }) => {
      const compiler = path.endsWith('.js') ? compileModule : compile;
      return { contents: compiler(await readFile(path, 'utf8'), { generate, filename: path }).js.code };
    });
  };
  await build({
    stdin: { contents: entry, resolveDir },
    outfile: fileURLToPath(output),
    bundle: true,
    format: 'esm',
    platform: generate === 'server' ? 'node' : 'browser',
    conditions: ['development', 'svelte'],
    external: ['halod/client'],
    plugins: [{ name: 'svelte', setup }],
  });
  return import(output.href);
}
