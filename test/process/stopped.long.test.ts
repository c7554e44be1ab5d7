/** A node is paused while publishes are on their way to it. No publisher may get a final error for a stored message. */
import test from 'ava';
import { publishWithRetries, sendAll } from './publishing.js';
import { PATIENCE_MS, startCluster } from './started.js';

/** A node that was paused for this long has lost its lease. */
const PAUSE_MS = 8_000;
const MESSAGES = 40;
/** Node accepts one in each turn, so they take longer than a moment. */
const CONNECTIONS = 900;

const message = (id: string) => ({ channel: 'room', data: 'x'.repeat(10_000), id });

test.serial('messages sent to a paused node are stored once, and none gets a final error', async (t) => {
  const cluster = await startCluster(t, 3);
  await cluster.untilAgreed(PATIENCE_MS);
  const [paused, other] = cluster.live;
  t.is((await publishWithRetries(paused!.url, message('before'))).error, undefined);
  paused!.signal('SIGSTOP');
  const ids = Array.from({ length: MESSAGES }, (_, i) => `id-${i}`);
  const { answers } = await sendAll(paused!.url, ids.map(message));
  await cluster.untilAgreed(
    PATIENCE_MS,
    cluster.live.filter((node) => node !== paused),
  );
  paused!.signal('SIGCONT');
  const finalErrors = (await answers).filter(({ error }) => error?.retry === false);
  t.deepEqual(finalErrors, []);
  await cluster.untilAgreed(PATIENCE_MS);
  // retries with the same ids must not store the messages again
  for (const id of ids) t.is((await publishWithRetries(other!.url, message(id))).error, undefined, id);
  const history = await fetch(`${other!.url}/v1/history/room?limit=1000`);
  const { messages } = (await history.json()) as { messages: { id: string }[] };
  const stored = messages.map(({ id }) => id).filter((id) => id !== 'before');
  t.deepEqual(stored.sort(), [...ids].sort());
});

test.serial('a node that was paused stores none of many requests that waited to be accepted', async (t) => {
  const cluster = await startCluster(t, 3);
  await cluster.untilAgreed(PATIENCE_MS);
  const [paused, other] = cluster.live;
  paused!.signal('SIGSTOP');
  const waiting = Array.from({ length: CONNECTIONS }, (_, i) => message(`id-${i}`));
  const { answers } = await sendAll(paused!.url, waiting);
  await new Promise((resolve) => setTimeout(resolve, PAUSE_MS));
  paused!.signal('SIGCONT');
  // a slow machine refuses a part of the burst even before it checks the lease
  const codes = (await answers).map(({ error }) => error?.code).filter((code) => code !== 'overloaded');
  t.deepEqual(new Set(codes), new Set(['copies']));
  await cluster.untilAgreed(PATIENCE_MS);
  const { messages } = (await (await fetch(`${other!.url}/v1/history/room`)).json()) as { messages: unknown[] };
  t.is(messages.length, 0);
});
