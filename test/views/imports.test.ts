/** What a page gets when it imports a binding. */
import { join } from 'node:path';
import { runInNewContext } from 'node:vm';
import test from 'ava';
import { build } from 'esbuild';
import { ROOT } from '../architecture/sources.js';

const PROVIDERS = { react: 'HalodProvider', vue: 'HalodProvider', svelte: 'provideHalod' };

/** The modules of lib/views that only some hooks need. */
const MODULES: Record<string, readonly string[]> = {
  useChannel: ['viewed-channel'],
  useChannelState: ['state-versions', 'viewed-pattern-state', 'viewed-state'],
  useStream: ['viewed-stream'],
  usePresence: ['viewed-presence'],
  useMessages: ['viewed-messages', 'recent'],
  useLiveUpdates: ['viewed-messages', 'recent', 'queries/fetch-times', 'queries/live-query'],
  useChosenChannels: ['viewed-client'],
  useConnection: ['viewed-client'],
};

async function bundle(contents: string, external = Object.keys(PROVIDERS)) {
  const stdin = { contents, resolveDir: join(ROOT, 'dist/lib') };
  const { metafile, outputFiles } = await build({
    stdin,
    external,
    bundle: true,
    format: 'cjs',
    metafile: true,
    write: false,
  });
  const { inputs, imports } = Object.values(metafile.outputs)[0]!;
  const files = Object.keys(inputs).filter((file) => inputs[file]!.bytesInOutput > 0);
  return {
    code: outputFiles[0]!.text,
    libraries: [...new Set(imports.map(({ path }) => path.split('/')[0]))],
    /** Besides the client, whose own parts test/client/size.medium.test.ts checks. */
    modules: files
      .filter((file) => !/<stdin>|client\/minified/.test(file))
      .map((file) => file.replace(/^.*dist\/lib\/|\.js$/g, '')),
  };
}

test('the client alone loads no binding, and nothing else of the package', async (t) => {
  const { libraries, modules } = await bundle("export { connect } from 'halod/client';");
  t.deepEqual([...libraries, ...modules], []);
});

for (const [library, provider] of Object.entries(PROVIDERS)) {
  test(`a hook of halod/${library} loads no other hook, binding or library`, async (t) => {
    const ofHooks = [...new Set(Object.values(MODULES).flat())];
    for (const [hook, own] of Object.entries(MODULES)) {
      const { libraries, modules } = await bundle(`export { ${provider}, ${hook} } from 'halod/${library}';`);
      t.deepEqual(libraries, [library]);
      t.deepEqual(
        ofHooks.filter((name) => modules.includes(`views/${name}`)),
        [...own],
        hook,
      );
      t.deepEqual(
        modules.filter((name) => !/^(views\/|wire\/message-kind$|reader\/edits$)/.test(name)),
        [`${library}/index`],
      );
      t.is(modules.includes('views/reactive'), library !== 'react');
    }
  });

  test(`halod/${library} says which version it needs if the library is too old`, async (t) => {
    const { code } = await bundle(`import { ${provider} } from 'halod/${library}'; ${provider}({});`, [
      library,
      'halod/client',
    ]);
    const require = (): object => ({ createContext() {} });
    t.throws(() => runInNewContext(code, { require, Error }), { message: /^halod\/\w+ needs \w+ [\d.]+ or later$/ });
  });
}
