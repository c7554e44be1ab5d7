/** A client's next token allows fewer channels than the first. Tested over every transport. */
import test from 'ava';
import { SignJWT } from 'jose';
import { connect } from '../../lib/client/index.js';
import { ClientTestCluster, until } from './cluster.js';

const SECRET = 'a-secret-of-at-least-thirty-two-bytes!';
/**
 * Lifetime of the first token. Nodes accept an expired token for five more seconds, so there is time to connect and read on a
 * busy machine.
 */
const FIRST_TOKEN_S = 3;

function sign(channels: readonly string[], expiresInS: number): Promise<string> {
  return new SignJWT({ channels: { sub: channels, pub: ['*'] } })
    .setProtectedHeader({ alg: 'HS256' })
    .setSubject('alice')
    .setExpirationTime(Math.floor(Date.now() / 1_000) + expiresInS)
    .sign(new TextEncoder().encode(SECRET));
}

for (const transport of ['websocket', 'sse', 'poll'] as const) {
  test(`over ${transport}: if the next token no longer allows a channel, only that subscription ends`, async (t) => {
    const cluster = await ClientTestCluster.start(1, { tokenSecret: SECRET });
    t.teardown(() => cluster.close());
    const tokenSources = [() => sign(['room', 'staff'], FIRST_TOKEN_S), () => sign(['room'], 600)];
    const alice = connect(cluster.urls, { getToken: () => tokenSources.shift()!(), transports: [transport] });
    t.teardown(() => alice.close());
    const seen: unknown[] = [];
    const room = alice.subscribe('room', { after: 'start' }).on('message', (m) => seen.push(m.data));
    const staff = alice.subscribe('staff', { after: 'start' }).on('message', (m) => seen.push(m.data));
    let refusal: unknown;
    staff.on('error', (error) => {
      refusal = error;
    });
    await alice.publish('staff', 'before');
    await until('the message before the refusal', () => seen.includes('before'));
    await until('the refusal', () => refusal !== undefined);
    t.like(refusal, { code: 'forbidden' });
    t.false(room.closed);
    await alice.publish('staff', 'secret');
    await alice.publish('room', 'after');
    await until('the message after the refusal', () => seen.includes('after'));
    t.deepEqual(seen, ['before', 'after']);
    t.is(tokenSources.length, 0, 'both tokens were used');
    t.not(alice.state.state, 'closed');
  });
}
