/** During a deploy, pages and routes run different releases of halod/ai. */
import { execFile } from 'node:child_process';
import { basename } from 'node:path';
import { fileURLToPath } from 'node:url';
import { promisify } from 'node:util';
import { Chat } from '@ai-sdk/react';
import { createUIMessageStream } from 'ai';
import { build, type PluginBuild } from 'esbuild';
import * as current from '../../../lib/adapters/ai/index.js';
import { connect } from '../../../lib/client/index.js';
import { createToken } from '../../../lib/index.js';
import { ROOT } from '../../architecture/sources.js';
import { testWithHistory } from '../../compat/history.js';
import { RELEASES } from '../../compat/releases.js';
import { startNode, until } from '../../node/running.js';

const secret = 'the token secret of this test, which is long';
const user = 'alice';
const PHOTO = { type: 'file', mediaType: 'image/png', url: `data:,${'A'.repeat(600_000)}` } as const;

/** The adapter's first release, which imports nothing but types from the rest of halod. */
async function loadFirstRelease(): Promise<typeof current> {
  const { commit } = RELEASES.find(({ version }) => version === '1.0.0-rc.5')!;
  const output = new URL('first-release.mjs', import.meta.url);
  const setup = (plugin: PluginBuild): void => {
    plugin.onResolve({ filter: /^\.\// }, ({ path }) => ({ path: basename(path, '.js'), namespace: 'git' }));
    plugin.onLoad({ filter: /./, namespace: 'git' }, async ({ path }) => {
      const shown = await promisify(execFile)('git', ['show', `${commit}:lib/adapters/ai/${path}.ts`], { cwd: ROOT });
      return { contents: shown.stdout, loader: 'ts' };
    });
  };
  await build({
    entryPoints: ['./index.js'],
    outfile: fileURLToPath(output),
    bundle: true,
    format: 'esm',
    external: ['ai'],
    plugins: [{ name: 'git', setup }],
  });
  return import(output.href);
}

for (const server of ['old', 'new'] as const) {
  testWithHistory(`old and new pages share questions, attachments and stops through the ${server} route`, async (t) => {
    const releases = { old: await loadFirstRelease(), new: current };
    const node = await startNode(t, { tokenSecret: secret, slots: 64 });
    let stops = 0;
    const generate = (signal: AbortSignal) =>
      createUIMessageStream({
        async execute({ writer }) {
          writer.write({ type: 'start' });
          writer.write({ type: 'data-note', data: stops });
          await until(() => signal.aborted);
          stops++;
        },
      });
    const route: typeof fetch = async (_url, init) => {
      await releases[server].answerChat(node, { user, body: JSON.parse(init!.body as string) }, generate);
      return new Response();
    };
    const tabs = Object.values(releases).map(({ HalodChatTransport, chatPrefix }) => {
      const client = connect(node.url, {
        getToken: () => createToken({ user, secret, channels: [`${chatPrefix(user)}*`] }),
      });
      const transport = new HalodChatTransport({
        client,
        fetch: route,
        prepareSendMessagesRequest: ({ messages }) => ({ body: { message: messages.at(-1) } }),
      });
      const chat = new Chat({ id: 'one', transport });
      t.teardown(() => client.close());
      t.teardown(transport.follow(chat));
      return chat;
    });

    for (const [i, asking] of tabs.entries()) {
      const watching = tabs[1 - i]!;
      void asking.sendMessage({ files: [PHOTO] });
      await until(() => tabs.every(({ status }) => status === 'streaming'));
      await watching.stop();
      await until(() => stops > i && tabs.every(({ status }) => status === 'ready'));
      t.is(watching.messages.length, 2 * (i + 1));
      t.deepEqual(watching.messages, asking.messages);
      await current.forgetChat(node, { user, id: 'one' });
    }
  });
}
