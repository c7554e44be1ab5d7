/** The events about users and channels that an app gets from the node in its process. */
import type { EventEmitter } from 'node:events';
import test from 'ava';
import type { PresenceEvent } from '../../../lib/core/features/presence/types.js';
import { PRESENCE_EVENTS } from '../../../lib/node/process/events.js';
import { startCluster, TestSocket, until } from '../running.js';

test('each node reports the events of the channels that it owns, so that the cluster reports each event once', async (t) => {
  const nodes = await startCluster(t, 2);
  const events: string[] = [];
  for (const node of nodes) {
    for (const name of PRESENCE_EVENTS) {
      (node as EventEmitter).on(name, ({ type, ...event }: PresenceEvent) =>
        events.push(`${type} ${JSON.stringify(event)}`),
      );
    }
  }
  // with `relay=1`, no node redirects alice to another
  const socket = await new TestSocket(t, `${nodes[0]!.url}/v1/ws?user=alice&channel=room&relay=1`).opened();
  const stream = new AbortController();
  await fetch(`${nodes[1]!.url}/v1/subscribe?user=alice&channel=room&relay=1`, { signal: stream.signal });
  await until(() => events.length === 3);
  t.deepEqual(events.toSorted(), [
    'connect {"user":"alice"}',
    'join {"channel":"room","user":"alice"}',
    'occupied {"channel":"room"}',
  ]);
  socket.ws.close();
  stream.abort();
  await until(() => events.length === 6);
  t.deepEqual(events.slice(3).toSorted(), [
    'disconnect {"user":"alice"}',
    'leave {"channel":"room","user":"alice"}',
    'vacated {"channel":"room"}',
  ]);
});
