/** During a deploy, pages and routes run different releases of halod/ai. */
import { Chat } from '@ai-sdk/react';
import { createUIMessageStream } from 'ai';
import * as current from '../../../lib/adapters/ai/index.js';
import { connect } from '../../../lib/client/index.js';
import { createToken } from '../../../lib/index.js';
import { testWithHistory } from '../../compat/history.js';
import { LAST_RELEASE, loadRelease } from '../../compat/releases.js';
import { startNode, until } from '../../node/running.js';

const secret = 'the token secret of this test, which is long';
const user = 'alice';
const PHOTO = { type: 'file', mediaType: 'image/png', url: `data:,${'A'.repeat(600_000)}` } as const;

for (const server of ['old', 'new'] as const) {
  testWithHistory(`old and new pages share questions, attachments and stops through the ${server} route`, async (t) => {
    const releases = { old: await loadRelease<typeof current>(LAST_RELEASE, 'adapters/ai/index.js'), new: current };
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
