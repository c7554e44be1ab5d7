/** A node is paused while publishes are on their way to it. No publisher may get a final error for a stored message. */
import test from 'ava';
import { PATIENCE_MS, startCluster } from './started.js';

/** Longer than the others need to take over its slots. */
const PAUSE_MS = 4_000;
const MESSAGES = 40;
/** Node accepts one in each turn, so they take longer than a moment. */
const CONNECTIONS = 900;

interface Answer {
  readonly position?: string;
  readonly error?: { readonly code: string; readonly message: string; readonly retry: boolean };
}

test.serial('messages sent to a paused node are stored once, and none gets a final error', async (t) => {
  const cluster = await startCluster(t, 3);
  await cluster.untilAgreed(PATIENCE_MS);
  const [paused, other] = cluster.live;
  t.is((await publish(paused!.url, 'before')).error, undefined);
  paused!.signal('SIGSTOP');
  const ids = Array.from({ length: MESSAGES }, (_, i) => `id-${i}`);
  const answers = Promise.all(ids.map((id) => publish(paused!.url, id)));
  await new Promise((resolve) => setTimeout(resolve, PAUSE_MS));
  paused!.signal('SIGCONT');
  const finalErrors = (await answers).filter(({ error }) => error?.retry === false);
  t.deepEqual(finalErrors, []);
  await cluster.untilAgreed(PATIENCE_MS);
  // retries with the same ids must not store the messages again
  for (const id of ids) t.is((await publish(other!.url, id)).error, undefined, id);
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
  const answers = Promise.all(Array.from({ length: CONNECTIONS }, (_, i) => publish(paused!.url, `id-${i}`)));
  await new Promise((resolve) => setTimeout(resolve, 2 * PAUSE_MS));
  paused!.signal('SIGCONT');
  t.deepEqual(new Set((await answers).map(({ error }) => error?.code)), new Set(['copies']));
  await cluster.untilAgreed(PATIENCE_MS);
  const { messages } = (await (await fetch(`${other!.url}/v1/history/room`)).json()) as { messages: unknown[] };
  t.is(messages.length, 0);
});

/** Publishes a message with this id. Without an answer, the result is a retryable error with the code `none`. */
async function publish(url: string, id: string): Promise<Answer> {
  try {
    const response = await fetch(`${url}/v1/publish`, {
      method: 'POST',
      headers: { 'content-type': 'application/json' },
      body: JSON.stringify({ channel: 'room', data: 'x'.repeat(10_000), id }),
      signal: AbortSignal.timeout(PATIENCE_MS),
    });
    return (await response.json()) as Answer;
  } catch (error) {
    return { error: { code: 'none', message: String(error), retry: true } };
  }
}
