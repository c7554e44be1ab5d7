/** A client that reads a room which its first token does not allow, over every transport. */
import test from 'ava';
import { SignJWT } from 'jose';
import { connect } from '../../lib/client/index.js';
import { ClientTestCluster, until } from './cluster.js';

const SECRET = 'a-secret-of-at-least-thirty-two-bytes!';

function sign(rooms: readonly string[]): Promise<string> {
  return new SignJWT({ channels: rooms })
    .setProtectedHeader({ alg: 'HS256' })
    .setSubject('alice')
    .setExpirationTime('10m')
    .sign(new TextEncoder().encode(SECRET));
}

for (const transport of ['websocket', 'sse', 'poll'] as const) {
  test(`over ${transport}: if alice joins a room after her token was issued, the client asks for a new one`, async (t) => {
    const cluster = await ClientTestCluster.start(1, { tokenSecret: SECRET });
    t.teardown(() => cluster.close());
    const rooms = ['lobby'];
    const alice = connect(cluster.urls, { getToken: () => sign(rooms), transports: [transport] });
    t.teardown(() => alice.close());
    await until('connected', () => alice.state.state === 'connected');
    rooms.push('garden');
    const seen: unknown[] = [];
    alice.subscribe('garden', { after: 'start' }).on('message', (m) => seen.push(m.data));
    const refusals: unknown[] = [];
    alice.subscribe('vault').on('error', (error) => refusals.push(error));
    await until('the refusal of a room that she has not joined', () => refusals.length > 0);
    t.like(refusals, [{ code: 'forbidden' }]);
    await alice.publish('garden', 'hello');
    await until('the message', () => seen.length > 0);
    t.deepEqual(seen, ['hello']);
  });
}
