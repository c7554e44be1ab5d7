/** Links between nodes, over real connections but without a core. */
import { createServer, type IncomingMessage, type Server } from 'node:http';
import { type AddressInfo, connect, createServer as createNetServer, type Socket } from 'node:net';
import test, { type ExecutionContext } from 'ava';
import { WebSocket, WebSocketServer } from 'ws';
import { CLOSE } from '../../../../lib/base/errors.js';
import { LIMITS } from '../../../../lib/base/limits.js';
import { nodeUrlOf } from '../../../../lib/config/node-url.js';
import { type Identity, loadIdentity } from '../../../../lib/node/peers/identity.js';
import { peerUrlOf, resolveAddresses } from '../../../../lib/node/peers/links/addresses.js';
import type { LocalNode } from '../../../../lib/node/peers/links/handshake.js';
import { PeerLink } from '../../../../lib/node/peers/links/link.js';
import { stretchSecrets } from '../../../../lib/node/peers/links/link-cipher.js';
import { PeerLinks } from '../../../../lib/node/peers/links/peer-links.js';
import { addressOf, UnprovenLinks } from '../../../../lib/node/peers/links/unproven-links.js';
import { rememberSocket } from '../../../../lib/node/process/net/ws-internals.js';
import type { NodeId } from '../../../../lib/wire/ids.js';
import { PEER_SUBPROTOCOL, type Refusal, WIRE_VERSIONS } from '../../../../lib/wire/peer/handshake.js';
import { until, WS_CLOSE } from '../../running.js';

/** A node without a core, and what its links have reported. */
interface Peer {
  readonly identity: Identity;
  readonly url: string;
  readonly links: PeerLinks;
  readonly up: NodeId[];
  readonly down: (readonly [NodeId, string])[];
  readonly failed: string[];
  readonly frames: string[];
  readonly originals: boolean[];
  readonly quiet: NodeId[];
  readonly server: Server;
}

const SETTINGS = { ...WIRE_VERSIONS, cluster: 'c', slots: 64, copies: 3, acks: 2, table: 1 };

async function startPeer(
  t: ExecutionContext,
  fields: { secret?: string | string[]; identity?: Identity; cluster?: string } = {},
): Promise<Peer> {
  const server = createServer();
  const sockets = new WebSocketServer({ noServer: true, maxPayload: LIMITS.handshakeBytesMax });
  await new Promise<void>((resolve) => server.listen(0, '127.0.0.1', resolve));
  const url = `http://127.0.0.1:${(server.address() as AddressInfo).port}`;
  const identity = fields.identity ?? (await loadIdentity({ data: '', keyFile: '' }));
  const up: NodeId[] = [];
  const down: (readonly [NodeId, string])[] = [];
  const failed: string[] = [];
  const frames: string[] = [];
  const originals: boolean[] = [];
  const quiet: NodeId[] = [];
  const cluster = fields.cluster ?? 'c';
  const links = new PeerLinks(
    {
      identity,
      settings: { ...SETTINGS, cluster },
      url,
      secrets: [fields.secret ?? ''].flat().map((secret) => stretchSecrets(secret, '', cluster)),
      isEncrypted: fields.secret !== undefined,
    },
    {
      tls: () => ({}),
      onUp: (peer) => void up.push(peer.id),
      onDown: (peer, why) => void down.push([peer, why]),
      onDialFailed: (_url, why, { code, text }) => void failed.push([why, code, text].filter(Boolean).join(': ')),
      onFrame: (_peer, bytes) => void frames.push(Buffer.from(bytes).toString()),
      onQuiet: (peer) => void quiet.push(peer),
      onHandshakeFailed: () => undefined,
      belongs: () => true,
      countAtUrlOf: () => 0,
      onOriginalFound: (isProven) => void originals.push(isProven),
      proofOfSuccessor: (peer, generation) => bytesOf(`${peer} was started after ${generation}`),
    },
    () => {},
  );
  server.on('upgrade', (request, socket, head) => {
    sockets.handleUpgrade(request, socket, head, (ws) => links.accept(ws, request));
  });
  t.teardown(() => {
    links.stop();
    links.terminateAll();
    server.close();
    server.closeAllConnections();
  });
  return { identity, url, links, up, down, failed, frames, originals, quiet, server };
}

const bytesOf = (text: string): Uint8Array => Buffer.from(text);

test('frames reach the peer in order, including those sent before the link was up', async (t) => {
  const [a, b] = [await startPeer(t, { secret: 's' }), await startPeer(t, { secret: 's' })];
  const sent = Array.from({ length: 50 }, (_, i) => `${i}`);
  for (const frame of sent) a.links.sendFrame(b.identity.id, b.url, bytesOf(frame));
  await until(() => b.frames.length === sent.length);
  t.deepEqual(b.frames, sent);
  b.links.sendFrame(a.identity.id, a.url, bytesOf('back'));
  await until(() => a.frames.length === 1);
  t.is(a.links.count, 1);
  t.is(b.links.count, 1, 'one link serves both directions');
});

test('an authenticated peer may send frames far larger than a handshake', async (t) => {
  const [a, b] = [await startPeer(t), await startPeer(t)];
  a.links.sendFrame(b.identity.id, b.url, Buffer.alloc(3_000_000, 'x'));
  await until(() => b.frames.length === 1);
  t.is(b.frames[0]!.length, 3_000_000);
});

test('two nodes that dial each other at the same time end up with one link, the same on both sides', async (t) => {
  for (let round = 0; round < 5; round++) {
    const [a, b] = [await startPeer(t), await startPeer(t)];
    a.links.sendFrame(b.identity.id, b.url, bytesOf('from a'));
    b.links.sendFrame(a.identity.id, a.url, bytesOf('from b'));
    await until(() => a.links.count === 1 && b.links.count === 1);
    // after all handshakes, both must still agree on a working link
    await until(() => {
      a.links.sendFrame(b.identity.id, b.url, bytesOf('probe'));
      b.links.sendFrame(a.identity.id, a.url, bytesOf('probe'));
      return a.frames.includes('probe') && b.frames.includes('probe');
    });
    t.is(a.links.count, 1);
    t.is(b.links.count, 1);
  }
});

test('a dial reports the node that it reached, and each way in which it can fail', async (t) => {
  const [a, b] = [await startPeer(t, { secret: 's' }), await startPeer(t, { secret: 's' })];
  a.links.dial(b.url);
  await until(() => a.up.includes(b.identity.id) && b.up.includes(a.identity.id));
  a.links.dial(a.url);
  await until(() => a.failed.length === 1);
  t.regex(a.failed[0]!, /^self: /);
  const stranger = await startPeer(t);
  a.links.dial(stranger.url);
  await until(() => a.failed.length === 2);
  t.regex(a.failed[1]!, /^rejected: secret: /);
  const other = await startPeer(t, { secret: 's', cluster: 'd' });
  a.links.dial(other.url);
  await until(() => a.failed.length === 3);
  // the key is derived from the secret and the cluster's name, and the node cannot tell which differs
  t.regex(a.failed[2]!, /^rejected: secret: /);
  stranger.server.close();
  stranger.server.closeAllConnections();
  a.links.dial(stranger.url);
  await until(() => a.failed.length === 4);
  t.regex(a.failed[3]!, /^refused: /);
  a.links.dial('no such host');
  await until(() => a.failed.length === 5);
  t.regex(a.failed[4]!, /^timeout: .*not the address/, '`timeout` stands for all other failures');
  t.deepEqual(stranger.up, []);
  t.deepEqual(other.up, []);
});

test('a node that knows the old secret and the new one dials nodes that know only the old one', async (t) => {
  const [a, b] = [await startPeer(t, { secret: ['new', 'old'] }), await startPeer(t, { secret: 'old' })];
  a.links.dial(b.url);
  a.links.sendFrame(b.identity.id, b.url, bytesOf('hello'));
  await until(() => b.frames.length === 1 && a.up.length === 1);
  t.deepEqual(a.failed, []);
  t.deepEqual(a.down, []);
});

test('a node that is stopping refuses a dial, and says why', async (t) => {
  const [a, b] = [await startPeer(t), await startPeer(t)];
  b.links.stop();
  a.links.dial(b.url);
  await until(() => a.failed.length === 1);
  t.is(a.failed[0], 'timeout: stopping: this node is stopping');
});

test('a dial that reaches a web server instead of a node fails with its HTTP status', async (t) => {
  const a = await startPeer(t);
  const web = createServer((_request, response) => void response.writeHead(404).end());
  await new Promise<void>((resolve) => web.listen(0, '127.0.0.1', resolve));
  t.teardown(() => web.close());
  a.links.dial(`127.0.0.1:${(web.address() as AddressInfo).port}`);
  await until(() => a.failed.length === 1);
  t.regex(a.failed[0]!, /^refused: it answered with HTTP 404/);
});

test('a peer whose process is gone is reported immediately', async (t) => {
  const [a, b] = [await startPeer(t), await startPeer(t)];
  a.links.sendFrame(b.identity.id, b.url, bytesOf('x'));
  await until(() => b.frames.length === 1);
  b.links.terminateAll();
  b.server.close();
  b.server.closeAllConnections();
  await until(() => a.down.length === 1);
  t.deepEqual(a.down[0], [b.identity.id, 'closed']);
  a.links.sendFrame(b.identity.id, b.url, bytesOf('y'));
  await until(() => a.down.length === 2);
  t.deepEqual(a.down[1], [b.identity.id, 'refused']);
});

/** A proxy in front of `peer`. A connection hangs once it exceeds `bytesMax`, as it does after a packet that is too large. */
async function startPath(t: ExecutionContext, peer: Peer) {
  const sockets: Socket[] = [];
  const proxy = createNetServer((near) => {
    const far = connect(Number(new URL(peer.url).port), '127.0.0.1');
    for (const [from, to] of [
      [near, far],
      [far, near],
    ] as const) {
      sockets.push(from.on('error', () => {}).on('close', () => to.end()));
      from.on('data', (chunk: Buffer) => {
        const room = path.bytesMax - (from.bytesRead - chunk.length);
        if (room > 0) to.write(chunk.subarray(0, room));
      });
    }
  });
  await new Promise<void>((resolve) => proxy.listen(0, '127.0.0.1', resolve));
  t.teardown(() => proxy.close());
  t.teardown(() => sockets.forEach((socket) => void socket.destroy()));
  const path = {
    url: `http://127.0.0.1:${(proxy.address() as AddressInfo).port}`,
    bytesMax: Number.POSITIVE_INFINITY,
    freeze: () => sockets.forEach((socket) => void socket.pause()),
  };
  return path;
}

test('a link that stays silent is replaced as soon as a new connection works', async (t) => {
  const [a, b] = [await startPeer(t), await startPeer(t)];
  const path = await startPath(t, b);
  a.links.dial(path.url);
  await until(() => a.up.length === 1 && b.up.length === 1);
  path.freeze();
  a.links.sendFrame(b.identity.id, b.url, bytesOf('lost'));
  await until(() => a.up.length === 2);
  a.links.sendFrame(b.identity.id, b.url, bytesOf('next'));
  await until(() => b.frames.includes('next'));
  t.deepEqual(a.down, [[b.identity.id, 'idle']]);
});

test('a silent link stays if its peer was only stalled', async (t) => {
  const [a, b] = [await startPeer(t), await startPeer(t)];
  a.links.sendFrame(b.identity.id, b.url, bytesOf('question'));
  await until(() => b.frames.length === 1);
  let hasRedialEnded = false;
  b.server.on('connection', (socket) => {
    b.links.sendFrame(a.identity.id, a.url, bytesOf('late answer'));
    socket.on('close', () => {
      hasRedialEnded = true;
    });
  });
  await until(() => hasRedialEnded);
  t.deepEqual([a.down, b.down], [[], []]);
});

/** Three nodes, of which `a` has closed its link with `b` because a large frame got no answer. */
async function startWithPoorPath(t: ExecutionContext) {
  const start = () => startPeer(t, { secret: 's' });
  const [a, b, c] = [await start(), await start(), await start()];
  const path = await startPath(t, b);
  path.bytesMax = 4_000;
  for (const { links } of [a, b]) links.dial(c.url);
  const send = (text: string): void => a.links.sendFrame(b.identity.id, path.url, bytesOf(text));
  send('x'.repeat(5_000));
  await until(() => a.up.length === 2 && b.up.length === 2);
  await until(() => {
    a.links.closeIfStuck(b.identity.id);
    return a.down.length === 1 && b.down.length === 1;
  });
  return { a, b, c, path, send };
}

test('a link that carries only small messages stays down until it is repaired', async (t) => {
  const { a, b, path, send } = await startWithPoorPath(t);
  send('small');
  await until(() => a.down.length === 2);
  t.deepEqual(a.down[1], [b.identity.id, 'timeout']);
  t.deepEqual(b.frames, []);
  t.true(b.links.needsTrial(a.identity.id), 'the other end has learnt of the doubt');
  path.bytesMax = Number.POSITIVE_INFINITY;
  await until(() => {
    send('repaired');
    return b.frames.includes('repaired');
  });
  t.false(a.links.needsTrial(b.identity.id));
});

test('frames that arrive during a trial are delivered after it, in order', async (t) => {
  const { a, b } = await startWithPoorPath(t);
  for (const text of ['1', '2', '3']) b.links.sendFrame(a.identity.id, a.url, bytesOf(text));
  await until(() => a.frames.length === 3);
  t.deepEqual(a.frames, ['1', '2', '3']);
});

test('a node uses a poor link if it has no other', async (t) => {
  const { a, b, c, send } = await startWithPoorPath(t);
  c.links.stop();
  await until(() => a.links.count === 0);
  send('small');
  await until(() => b.frames.length === 1);
  t.deepEqual(b.frames, ['small']);
});

test('a silent link is reported, and `closeIfStuck` closes only such a link', async (t) => {
  const [a, b] = [await startPeer(t), await startPeer(t)];
  const path = await startPath(t, b);
  a.links.dial(path.url);
  await until(() => a.up.length === 1 && b.up.length === 1);
  a.links.sendFrame(b.identity.id, b.url, bytesOf('x'));
  await until(() => b.frames.length === 1);
  b.links.sendFrame(a.identity.id, a.url, bytesOf('y'));
  await until(() => a.frames.length === 1);
  a.links.closeIfStuck(b.identity.id);
  t.is(a.links.count, 1);
  path.freeze();
  a.links.sendFrame(b.identity.id, b.url, bytesOf('z'));
  await until(() => a.quiet.length > 1);
  t.deepEqual(a.down, []);
  await until(() => {
    a.links.closeIfStuck(b.identity.id);
    return a.down.length === 1;
  });
  t.deepEqual(a.down, [[b.identity.id, 'closed']]);
});

test('if another node answers at the address of a peer, the peer is reported as down', async (t) => {
  const [a, b, c] = [await startPeer(t), await startPeer(t), await startPeer(t)];
  a.links.sendFrame(c.identity.id, b.url, bytesOf('for c'));
  await until(() => a.down.length === 1);
  t.deepEqual(a.down[0], [c.identity.id, 'refused']);
  t.deepEqual(a.up, [b.identity.id]);
  t.deepEqual(b.frames, []);
});

test('of two processes with one identity, the later one is linked only once the earlier one is silent', async (t) => {
  const a = await startPeer(t);
  const later = await startPeer(t);
  const old = await startPeer(t, { identity: { ...later.identity, generation: later.identity.generation - 1 } });
  let socketOfOld!: Socket;
  old.server.once('connection', (socket) => (socketOfOld = socket));
  a.links.dial(old.url);
  await until(() => old.up.length === 1);
  later.links.dial(a.url);
  await until(() => later.originals.length === 1);
  socketOfOld.cork();
  later.links.sendFrame(a.identity.id, a.url, bytesOf('later'));
  await until(() => a.frames.includes('later'));
  socketOfOld.uncork();
  t.is(a.links.count, 1);
  await until(() => old.down.length === 1);
  old.links.sendFrame(a.identity.id, a.url, bytesOf('old again'));
  await until(() => old.frames.length > 0);
  t.is(old.frames[0], `${old.identity.id} was started after ${old.identity.generation}`, 'with proof of the later one');
  t.false(a.frames.includes('old again'));
});

test('a member cannot stop a node by falsely claiming that a later process of that node is connected', async (t) => {
  const a = await startPeer(t);
  const rogue: LocalNode = {
    identity: await loadIdentity({ data: '', keyFile: '' }),
    settings: SETTINGS,
    url: 'http://rogue',
    secrets: [stretchSecrets('', '', 'c')],
    isEncrypted: false,
  };
  const claim = `a later process of this node (generation ${2 ** 53 - 1}) is connected`;
  const refusal: Refusal = { code: 'superseded', text: claim };
  const callbacks = {
    onIdentified: () => null,
    onReady: () => refusal,
    onFrame: () => undefined,
    onAnnouncement: () => undefined,
    onEnd: () => undefined,
    onAwaitingAnswer: () => undefined,
    needsTrial: () => false,
    onDoubt: () => undefined,
    onCongested: () => undefined,
  };
  const server = new WebSocketServer({ host: '127.0.0.1', port: 0, maxPayload: LIMITS.handshakeBytesMax });
  t.teardown(() => server.close());
  await new Promise((resolve) => server.once('listening', resolve));
  server.on('connection', (socket, request) => {
    rememberSocket(socket, request.socket);
    new PeerLink(socket, 'listener', '', rogue, callbacks);
  });
  a.links.dial(`127.0.0.1:${(server.address() as AddressInfo).port}`);
  await until(() => a.up.length === 1 && a.down.length > 0);
  t.deepEqual(a.originals, []);
});

test('a node that meets its own identity in an earlier process reports it', async (t) => {
  const a = await startPeer(t);
  const duplicate = await startPeer(t, { identity: { ...a.identity, generation: a.identity.generation + 1 } });
  duplicate.links.dial(a.url);
  await until(() => duplicate.originals.length === 1 && duplicate.failed.length === 1);
  t.deepEqual([a.originals, duplicate.originals], [[], [true]]);
});

test('a link that is closed as unneeded is reported as idle on both sides', async (t) => {
  const [a, b] = [await startPeer(t), await startPeer(t)];
  a.links.sendFrame(b.identity.id, b.url, bytesOf('x'));
  await until(() => b.up.length === 1);
  a.links.close(b.identity.id, 'unneeded', 'no longer needed');
  await until(() => a.down.length === 1 && b.down.length === 1);
  t.deepEqual(a.down[0], [b.identity.id, 'idle']);
  t.deepEqual(b.down[0], [a.identity.id, 'idle']);
});

test('a peer that breaks the protocol three times in a minute is quarantined', async (t) => {
  const [a, b] = [await startPeer(t), await startPeer(t)];
  for (let i = 1; i <= 3; i++) {
    await until(() => {
      b.links.sendFrame(a.identity.id, a.url, bytesOf('bad'));
      return a.up.length === i;
    });
    a.links.close(b.identity.id, 'misbehaved', 'nonsense');
    await until(() => b.down.length === i);
  }
  b.links.dial(a.url);
  await until(() => b.failed.length === 1);
  t.regex(b.failed[0]!, /^rejected: quarantined: /);
});

for (const [what, send] of [
  ['text', (ws: WebSocket) => ws.send('hello')],
  ['noise', (ws: WebSocket) => ws.send(Buffer.alloc(77, 7))],
  ['a frame that is too large for a handshake', (ws: WebSocket) => ws.send(Buffer.alloc(1_000_000))],
] as const) {
  test(`${what} at the path for nodes is refused, and no link is disturbed`, async (t) => {
    const [a, b] = [await startPeer(t), await startPeer(t)];
    a.links.sendFrame(b.identity.id, b.url, bytesOf('x'));
    await until(() => b.frames.length === 1);
    const ws = new WebSocket(peerUrlOf(a.url), PEER_SUBPROTOCOL);
    ws.on('error', () => {});
    ws.on('open', () => send(ws));
    const code = await new Promise<number>((resolve) => ws.on('close', resolve));
    t.true(code === CLOSE.badFrame || code === WS_CLOSE.tooBig, String(code));
    a.links.sendFrame(b.identity.id, b.url, bytesOf('y'));
    await until(() => b.frames.length === 2);
    t.deepEqual(a.down, []);
  });
}

test('a silent stranger is disconnected after a time limit', async (t) => {
  const a = await startPeer(t);
  const ws = new WebSocket(peerUrlOf(a.url), PEER_SUBPROTOCOL);
  ws.on('error', () => {});
  const code = await new Promise<number>((resolve) => ws.on('close', resolve));
  t.is(code, CLOSE.timeout);
});

// serial, because all connections have to open before the first handshake times out
test.serial('silent connections do not lock out other nodes, however many there are', async (t) => {
  const a = await startPeer(t, { secret: 's' });
  const silent = Array.from({ length: LIMITS.unprovenLinksPerAddressMax + 40 }, () => {
    const ws = new WebSocket(peerUrlOf(a.url), PEER_SUBPROTOCOL);
    ws.on('error', () => {});
    return ws;
  });
  t.teardown(() => silent.forEach((ws) => void ws.terminate()));
  let closed = 0;
  for (const ws of silent) ws.on('close', () => closed++);
  await until(() => closed === 40);
  t.deepEqual(silent.map((ws) => ws.readyState === WebSocket.OPEN).indexOf(true), 40, 'the oldest make room');
  const b = await startPeer(t, { secret: 's' });
  b.links.dial(a.url);
  await until(() => b.up.length === 1 && a.up.length === 1);
  t.deepEqual(b.failed, []);
});

test('behind a local proxy, silent connections only displace others of their real address, not of a claimed one', (t) => {
  const links = new UnprovenLinks<number>();
  const address = (forwarded?: string): string =>
    addressOf({
      socket: { remoteAddress: '127.0.0.1' },
      headers: forwarded === undefined ? {} : { 'x-forwarded-for': forwarded },
    } as unknown as IncomingMessage);
  links.add(0, address('10.0.0.1'));
  for (let i = 1; i < 1_000; i++) {
    const gone = links.add(i, address('10.0.0.1, 203.0.113.7'));
    if (gone !== undefined) links.delete(gone);
    t.is(gone, i > LIMITS.unprovenLinksPerAddressMax ? i - LIMITS.unprovenLinksPerAddressMax : undefined);
  }
  t.is(address(), '127.0.0.1');
});

test('if there are too many silent connections, the oldest of the address with the most is closed', (t) => {
  const links = new UnprovenLinks<string>();
  for (let i = 0; i < LIMITS.unprovenLinksMax - 2; i++) links.add(`one of many ${i}`, `10.0.0.${i}`);
  links.add('first', 'greedy');
  links.add('second', 'greedy');
  t.is(links.add('honest', 'another'), 'first');
});

for (const [given, url] of [
  ['host', 'http://host:7400'],
  ['host:81', 'http://host:81'],
  ['host:80', 'http://host'],
  ['10.0.0.1', 'http://10.0.0.1:7400'],
  ['::1', 'http://[::1]:7400'],
  ['[::1]:7401', 'http://[::1]:7401'],
  ['http://host', 'http://host'],
  ['https://host/', 'https://host'],
] as const) {
  test(`the seed ${given} is the node at ${url}`, (t) => {
    t.is(nodeUrlOf(given), url);
  });
}

test('an invalid seed address is an error', (t) => {
  for (const bad of ['', 'ftp://host', 'a b', 'host:99999']) t.throws(() => nodeUrlOf(bad));
});

test('a name resolves to all its addresses', async (t) => {
  const found = await resolveAddresses('localhost:7400');
  t.true(found.length >= 1);
  t.true(found.every((address) => address.label.endsWith(' 7400') && address.url === 'ws://localhost:7400/v1/peer'));
});
