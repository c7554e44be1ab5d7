/** The publisher's core, driven by a script: it sends to the owner, or to any node if it cannot reach the owner. */

import { once } from 'node:events';
import { type AddressInfo, createServer } from 'node:net';
import test from 'ava';
import { CLOSE, CLOSED_ABNORMALLY, type ErrorBody, type ErrorCode, HalodError } from '../../../lib/base/errors.js';
import { TIMEOUTS } from '../../../lib/base/timeouts.js';
import { CLIENT_LIMITS } from '../../../lib/client/core/limits.js';
import { type ClusterTable, PublisherCore, type PublisherPorts } from '../../../lib/client/core/publisher-core.js';
import { publisher } from '../../../lib/client/index.js';
import type { ClientMessage, ClientMessageOf, PublishOutcome } from '../../../lib/wire/messages.js';
import { slotOf } from '../../../lib/wire/slot.js';
import { seededRandom } from './script.js';

type Frame = ClientMessageOf<'publish'>;

interface FakeConnection {
  readonly id: number;
  readonly url: string;
  readonly sent: ClientMessage[];
  closed: boolean;
}

const SLOTS = 16;
const NODES = ['http://a', 'http://b', 'http://c'];
/** After a lost connection or a failed attempt, the core fetches the table again within this time. */
const REFETCH_MS = 400;

/** `ownerOf` returns the URL of the slot's owner. */
function table(ownerOf: (slot: number) => string, iteration = 'i1'): ClusterTable {
  const owners = Array.from({ length: SLOTS }, (_, slot) => NODES.indexOf(ownerOf(slot)));
  return { iteration, slots: SLOTS, nodes: NODES.map((url) => ({ id: url, url, state: 'alive' })), owners };
}

/** A publisher's core with virtual time and a fake network that the test controls. */
class PublisherScript implements PublisherPorts {
  now = 1_000;
  readonly random = seededRandom(7);
  readonly connections: FakeConnection[] = [];
  /** The URLs from which the core has requested the table. */
  readonly fetches: string[] = [];
  readonly refusals: ErrorBody[] = [];
  tokensRequested = 0;
  readonly core: PublisherCore;
  #needsFlush = false;

  constructor(token: 'none' | 'callback' = 'none') {
    this.core = new PublisherCore({ ...CLIENT_LIMITS, urls: ['http://a'], token }, this);
    this.core.start(this.now);
  }

  open(conn: number, url: string): void {
    this.connections.push({ id: conn, url, sent: [], closed: false });
  }
  send(conn: number, message: ClientMessage): void {
    this.connections.find((connection) => connection.id === conn)!.sent.push(message);
  }
  close(conn: number): void {
    this.connections.find((connection) => connection.id === conn)!.closed = true;
  }
  flushSoon(): void {
    this.#needsFlush = true;
  }
  fetchTable(url: string): void {
    this.fetches.push(url);
  }
  requestToken(): void {
    this.tokensRequested++;
  }
  onRefused(error: ErrorBody): void {
    this.refusals.push(error);
  }

  flush(): void {
    while (this.#needsFlush) {
      this.#needsFlush = false;
      this.core.flush(this.now);
    }
  }

  /** Lets time pass, and wakes the core whenever it is due. */
  advance(ms: number): void {
    const end = this.now + ms;
    for (let i = 0; i < 10_000; i++) {
      const at = Math.max(this.now, this.core.nextWakeAt());
      if (at > end) break;
      this.now = at;
      this.core.tick(this.now);
      this.flush();
    }
    this.now = end;
  }

  /** The newest open connection to this address. */
  connectionTo(url: string): FakeConnection | undefined {
    return this.connections.findLast((connection) => connection.url === url && !connection.closed);
  }

  /** Opens the connection to this address, and answers its `connect` with `connected`. */
  accept(url: string, more: { follows?: true } = {}): FakeConnection {
    const connection = this.connectionTo(url)!;
    this.core.onOpen(connection.id, this.now);
    const connected = { type: 'connected', node: url, url, user: '', iteration: 'i1', pingMs: 25_000 } as const;
    this.core.onMessage(connection.id, { ...connected, next: [], spreadMs: 0, ...more }, this.now);
    this.flush();
    return connection;
  }

  receiveTable(fetched: ClusterTable): void {
    this.core.tableFetched(fetched, this.now);
    this.flush();
  }

  publish(channel: string): { outcome: PublishOutcome | undefined } {
    const result: { outcome: PublishOutcome | undefined } = { outcome: undefined };
    this.core.publish({ channel, data: '1' }, (outcome) => (result.outcome = outcome), this.now);
    this.flush();
    return result;
  }

  /** Publishes a message with each id, all in one turn. Returns the outcomes so far, as `<id> stored` or `<id> <code>`. */
  publishIds(ids: readonly string[], data = '1'): string[] {
    const outcomes: string[] = [];
    for (const id of ids) {
      const done = (outcome: PublishOutcome) =>
        outcomes.push(`${id} ${'error' in outcome ? outcome.error.code : 'stored'}`);
      this.core.publish({ channel: 'room', data, id }, done, this.now);
    }
    this.flush();
    return outcomes;
  }

  /** The ids in each unanswered frame, with `>` before those that follow another, as in `a>b`. */
  chainsTo(url: string): string[] {
    const chainOf = ({ messages }: Frame) => messages.map(({ id, follows }) => `${follows ? '>' : ' '}${id}`).join('');
    return this.framesTo(url).map((frame) => chainOf(frame).trim());
  }

  /** Answers the only unanswered frame. */
  answerWith(url: string, ...codes: (ErrorCode | 'stored')[]): void {
    const [{ ref }] = this.framesTo(url) as [Frame];
    const stored = { id: '', channel: 'room', position: '1~', copies: 3 };
    const results = codes.map((code) => (code === 'stored' ? stored : { error: new HalodError(code).toBody() }));
    this.connectionTo(url)!.sent.length = 0;
    this.core.onMessage(this.connectionTo(url)!.id, { type: 'published', ref, results }, this.now);
    this.flush();
  }

  /** The unanswered publish frames on the connection to this address. */
  framesTo(url: string): Frame[] {
    return (this.connectionTo(url)?.sent ?? []).filter((m): m is Frame => m.type === 'publish');
  }

  /** Reports all publishes on the connection to this address as stored. */
  answer(url: string): void {
    const connection = this.connectionTo(url)!;
    for (const frame of connection.sent.splice(0).filter((m): m is Frame => m.type === 'publish')) {
      const results = frame.messages.map(({ channel, seq }) => ({ id: `${seq}`, channel, position: '1~', copies: 3 }));
      this.core.onMessage(connection.id, { type: 'published', ref: frame.ref, results }, this.now);
    }
    this.flush();
  }
}

function channelWithSlot(parity: 'even' | 'odd'): string {
  for (let i = 0; ; i++) if ((slotOf(`room${i}`, SLOTS) % 2 === 0) === (parity === 'even')) return `room${i}`;
}

test('a publisher that is closed immediately does not connect', async (t) => {
  let connections = 0;
  const server = createServer((socket) => {
    connections++;
    socket.destroy();
  }).listen(0, '127.0.0.1');
  t.teardown(() => server.close());
  await once(server, 'listening');
  const { port } = server.address() as AddressInfo;
  await publisher(`http://127.0.0.1:${port}`).close();
  // long enough for a connection to arrive
  await new Promise((resolve) => setTimeout(resolve, 50));
  t.is(connections, 0);
});

test('publishes through the given address until it knows the table', (t) => {
  const s = new PublisherScript();
  s.publish('room');
  t.deepEqual(s.fetches, ['http://a']);
  s.accept('http://a');
  t.is(s.framesTo('http://a').length, 1);
});

test('sends each publish to the owner of its slot, over a connection that it opens when needed', (t) => {
  const s = new PublisherScript();
  s.receiveTable(table((slot) => (slot % 2 === 0 ? 'http://b' : 'http://c')));
  s.accept('http://a');
  t.deepEqual(
    s.connections.map(({ url }) => url),
    ['http://a'],
  );
  const [even, odd] = [channelWithSlot('even'), channelWithSlot('odd')];
  s.publish(even);
  s.publish(odd);
  s.accept('http://b');
  s.accept('http://c');
  t.deepEqual(
    s.framesTo('http://b').flatMap(({ messages }) => messages.map(({ channel }) => channel)),
    [even],
  );
  t.deepEqual(
    s.framesTo('http://c').flatMap(({ messages }) => messages.map(({ channel }) => channel)),
    [odd],
  );
});

test('if the connection to the owner does not open in time, the publish is sent through another node', (t) => {
  const s = new PublisherScript();
  s.receiveTable(table(() => 'http://b'));
  s.accept('http://a');
  const result = s.publish('room');
  t.is(s.framesTo('http://a').length, 0);
  // longer than publishes wait for their owner
  s.advance(600);
  t.is(s.framesTo('http://a').length, 1);
  s.answer('http://a');
  t.like(result.outcome, { copies: 3 });
});

test('when an owner dies, unanswered publishes are sent again with the same numbers, and the table is fetched again', (t) => {
  const s = new PublisherScript();
  s.receiveTable(table(() => 'http://b'));
  s.accept('http://a');
  const result = s.publish('room');
  const dead = s.accept('http://b');
  const [first] = s.framesTo('http://b');
  const fetchCount = s.fetches.length;
  s.core.onClose(dead.id, CLOSED_ABNORMALLY, '', s.now);
  dead.closed = true;
  s.flush();
  const [again] = s.framesTo('http://a');
  t.like(again!.messages[0], { publisher: first!.messages[0]!.publisher!, seq: 1 });
  s.advance(REFETCH_MS);
  t.true(s.fetches.length > fetchCount);
  s.receiveTable(table(() => 'http://c', 'i2'));
  s.answer('http://a');
  t.like(result.outcome, { copies: 3 });
  s.publish('room');
  s.accept('http://c');
  t.is(s.framesTo('http://c').length, 1);
});

test('if an owner stays silent, its connection is closed, and its unanswered publishes are sent to another node', (t) => {
  const s = new PublisherScript();
  s.receiveTable(table(() => 'http://b'));
  s.accept('http://a');
  s.publish('room');
  const silent = s.accept('http://b');
  s.advance(TIMEOUTS.suspectMs + TIMEOUTS.suspectGraceMs + 100);
  t.true(silent.closed);
  t.is(s.framesTo('http://a').length, 1);
});

test('the table is fetched again every 10 s, and from another address if that fails', (t) => {
  const s = new PublisherScript();
  s.receiveTable(table(() => 'http://b'));
  s.advance(10_000);
  t.is(s.fetches.length, 2);
  s.core.tableFetched(undefined, s.now);
  s.advance(REFETCH_MS);
  t.deepEqual(new Set(s.fetches.slice(2)), new Set(['http://b']));
});

test('after a final refusal, pending publishes end, new ones throw the reason, and the app gets an error', (t) => {
  const s = new PublisherScript();
  const result = s.publish('room');
  const connection = s.accept('http://a');
  s.core.onClose(connection.id, CLOSE.unauthorized, 'no', s.now);
  t.like(s.refusals, [{ code: 'unauthorized' }]);
  t.truthy(result.outcome);
  t.throws(() => s.publish('room'), { code: 'unauthorized' });
});

test('if a node refuses the publisher, a message that was never sent fails with the reason', (t) => {
  const s = new PublisherScript();
  const result = s.publish('room');
  const connection = s.connectionTo('http://a')!;
  s.core.onOpen(connection.id, s.now);
  s.core.onClose(connection.id, CLOSE.unauthorized, 'no', s.now);
  t.like(result.outcome, { error: { code: 'unauthorized', retry: false } });
});

test('waits for its token before it connects', (t) => {
  const s = new PublisherScript('callback');
  t.is(s.connections.length, 0);
  s.publish('room');
  s.core.setToken('t1', s.now);
  s.flush();
  const connection = s.accept('http://a');
  t.like(connection.sent[0], { type: 'connect', token: 't1', relay: true });
  t.is(s.framesTo('http://a').length, 1);
});

test('if a revocation closes all connections, the second token is requested only once, and the third at least 1 s later', (t) => {
  const s = new PublisherScript('callback');
  s.core.setToken('t1', s.now);
  s.core.tableFetched(
    table((slot) => NODES[slot % NODES.length]!),
    s.now,
  );
  // enough channels for each node to own one, so that the publisher connects to all nodes
  for (let i = 0; i < 20; i++) s.publish(`room:${i}`);
  s.flush();
  for (const url of NODES) s.accept(url);
  for (const url of NODES) s.core.onClose(s.connectionTo(url)!.id, CLOSE.unauthorized, 'revoked', s.now);
  t.is(s.tokensRequested, 2);
  s.core.setToken('t2', s.now);
  s.advance(500);
  t.true(s.connections.length > NODES.length, 'connects again');
  s.core.onClose(s.connections.at(-1)!.id, CLOSE.unauthorized, 'revoked', s.now);
  s.advance(1_000);
  t.is(s.tokensRequested, 2);
  s.advance(1_000);
  t.is(s.tokensRequested, 3);
  t.deepEqual(s.refusals, []);
});

test('waits 250 ms for a silent owner, however soon after the start it dials that owner', (t) => {
  for (const delayMs of [0, 30, 249, 300]) {
    const s = new PublisherScript();
    s.advance(delayMs);
    s.receiveTable(table(() => 'http://b'));
    s.publish('room');
    s.accept('http://a');
    s.advance(250);
    t.is(s.framesTo('http://a').length, 1, `after ${delayMs} ms`);
  }
});

test('gives up and names the token if the node finds the first frame too large', (t) => {
  const s = new PublisherScript('callback');
  s.core.setToken('x'.repeat(12_000), s.now);
  s.publish('room');
  const { id } = s.connectionTo('http://a')!;
  s.core.onOpen(id, s.now);
  s.core.onClose(id, 1009, 'the frame is larger than 8192 bytes', s.now);
  t.like(s.refusals, [{ code: 'too-large', message: 'the token is too long' }]);
});

const A = 'http://a';

/** The publisher is connected to node `a`, which owns all channels and supports `follows`. */
function atOwner(): PublisherScript {
  const s = new PublisherScript();
  s.accept(A, { follows: true });
  s.receiveTable(table(() => A));
  return s;
}

test('messages with ids go to the owner as a chain, and later ones wait for its answer', (t) => {
  const s = atOwner();
  s.publishIds(['a', 'b', 'c']);
  s.publishIds(['d', 'e']);
  t.deepEqual(s.chainsTo(A), ['a>b>c']);
  s.answer(A);
  t.deepEqual(s.chainsTo(A), ['d>e']);
});

test('a chain that exceeds a frame continues after the answer', (t) => {
  const s = atOwner();
  const data = JSON.stringify('x'.repeat(CLIENT_LIMITS.frameCharsMax / 5));
  s.publishIds(['a', 'b', 'c', 'd', 'e', 'f'], data);
  t.deepEqual(s.chainsTo(A), ['a>b>c>d']);
  s.answer(A);
  t.deepEqual(s.chainsTo(A), ['e>f']);
});

test('after a temporary refusal, a chain continues with the refused message', (t) => {
  const s = atOwner();
  const outcomes = s.publishIds(['a', 'b', 'c']);
  s.answerWith(A, 'stored', 'overloaded', 'order');
  s.publishIds(['d']);
  t.deepEqual(s.chainsTo(A), []);
  s.advance(CLIENT_LIMITS.retryBaseMs);
  t.deepEqual(s.chainsTo(A), ['b>c>d']);
  t.deepEqual(outcomes, ['a stored']);
});

test('after a final refusal, the rest of a chain is sent at once', (t) => {
  const s = atOwner();
  const outcomes = s.publishIds(['a', 'b', 'c']);
  s.answerWith(A, 'deleted', 'order', 'order');
  t.deepEqual(s.chainsTo(A), ['b>c']);
  s.answer(A);
  t.deepEqual(outcomes, ['a deleted', 'b stored', 'c stored']);
});

test('a numbered message does not overtake a chain, and is not overtaken by one', (t) => {
  const s = atOwner();
  s.publishIds(['a', 'b']);
  s.publish('room');
  s.publishIds(['c', 'd']);
  for (const frame of ['a>b', 'undefined', 'c>d']) {
    t.deepEqual(s.chainsTo(A), [frame]);
    s.answer(A);
  }
});

for (const [node, follows, owner] of [
  ['does not support chains', {}, A],
  ['is not the owner', { follows: true }, 'http://b'],
] as const) {
  test(`a chain is resent one message at a time to a node that ${node}`, (t) => {
    const s = atOwner();
    s.publishIds(['a', 'b']);
    s.core.onClose(s.connectionTo(A)!.id, CLOSED_ABNORMALLY, '', s.now);
    s.receiveTable(table(() => owner));
    s.advance(CLIENT_LIMITS.backoffBaseMs + REFETCH_MS);
    s.accept(A, follows);
    for (const id of ['a', 'b']) {
      t.deepEqual(s.chainsTo(A), [id]);
      s.answer(A);
    }
  });
}
