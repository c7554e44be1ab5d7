/** Written for 1.0.0-rc.4: typed channels, streams that users stop, and the context of a job. */
import { createNode, type ErrorCode, type WorkContext } from 'halod';
import { type Client, type ConsumeOptions, connect, publisher } from 'halod/client';
import { HalodProvider, type StreamView, useChannel, useClient, usePresence, useStream } from 'halod/react';
import { z } from 'zod';

declare function show(...shown: (string | number | boolean | null | undefined)[]): void;
declare const tokens: ReadableStream<string>;

const channels = {
  'chat:*': { schema: z.object({ text: z.string() }) },
  'answer:*': { schema: z.string(), history: 20_000 },
};
declare module 'halod/client' {
  interface Register {
    channels: typeof channels;
  }
}

const node = await createNode({
  channels,
  fsync: 'always',
  onPublish: (_who, channel, _data, { stop, ifAbsent }) => show(channel, stop, ifAbsent),
});
await node.publish('chat:1', { text: 'hi' });
// @ts-expect-error the channel's type has no such field
await node.publish('chat:1', { txet: 'hi' });
await node.publish('answer:1', 'stopped', { end: 'error' });

const app = publisher(['http://127.0.0.1:7400'], { apiKey: 'key' });
const options: ConsumeOptions = { concurrency: 4, timeout: 60, whenFull: 'refuse' };
const answer = (_: unknown, { signal }: WorkContext) => tokens.pipeTo(app.writable('answer:1', { as: 'bot' }), { signal });
node.consume('answers', { match: 'chat:*' }, answer, options);
node.consume('log', { match: 'chat:*' }, ({ data }, { signal, attempt }) => show(data.text, signal.aborted, attempt));
app.consume('mail', { match: 'chat:*' }, async ({ data }, context) => show(data.text, context.attempt), options);
app.consume<number>('sums', { channels: ['sum'] }, ({ data }, { attempt }) => show(data + attempt));
export const lost: ErrorCode = 'lease-lost';

const chat = connect('/halod', { headers: { 'x-tenant': 'a' } }).subscribe('chat:1');
chat.on('message', ({ data }) => show(data.text));
await chat.set('draft', null);

function Answer({ isOpen }: { isOpen: boolean }) {
  const client: Client = useClient();
  const { messages, reason } = useChannel(isOpen ? 'chat:1' : null);
  const { text, status, stop, gap, error }: StreamView = useStream(isOpen ? 'answer:1' : null);
  show(client.pending.length, messages[0]?.data.text, reason, gap, error?.message, usePresence(null).reason);
  return <button type="button" onClick={stop} disabled={status !== 'streaming'}>{text}</button>;
}
export const page = <HalodProvider url="/halod" headers={{ 'x-tenant': 'a' }}><Answer isOpen /></HalodProvider>;
