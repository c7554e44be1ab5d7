/** Whatever an app puts into events, rooms and `socket.data`. */
import { isDeepStrictEqual } from 'node:util';
import test from 'ava';
import * as fc from 'fast-check';
import { unpack } from 'msgpackr';
import { original, portable } from '../../lib/adapters/socket.io/values.js';
import { encode } from '../../lib/adapters/value-channel.js';
import type { Node } from '../../lib/index.js';
import { until } from '../node/running.js';
import { client, MODES, RECOVERY, resume, start, untilCounts, untilSaved } from './socket-io-servers.js';

function warningsOf(node: Node): string[] {
  const warnings: string[] = [];
  node.on('warning', (text) => warnings.push(text));
  return warnings;
}

test('an event has the same JSON after its way to another server', async (t) => {
  const key = fc.oneof(fc.string(), fc.constantFrom('__proto__', 'toJSON', 'constructor', 'exact', '\udc00'));
  const odd = fc.constantFrom(Symbol('odd'), () => 1, /a/, new Error('oops'), new URL('http://a/'), Object('boxed'));
  const values = [fc.string(), fc.double(), fc.date(), fc.constant('cut \ud83d'), odd];
  const anything = fc.anything({ key, values, withMap: true, withSet: true, withNullPrototype: true });
  const isSame = (value: unknown): boolean => {
    const arrived = original(unpack(encode(portable({ packet: [value] }, true))));
    return isDeepStrictEqual(JSON.parse(JSON.stringify(arrived)), JSON.parse(JSON.stringify({ packet: [value] })));
  };
  await t.notThrowsAsync(fc.assert(fc.property(anything, isSame), { seed: 27_182, numRuns: 1_000 }));
});

for (const [mode, options] of MODES) {
  // serial, because the property test above blocks the event loop
  test.serial(`clients of all servers get the same for odd values and rooms, ${mode}`, async (t) => {
    const { nodes, servers, urls } = await start(t, options);
    await untilCounts(servers[0]!.of('/'), 3);
    const warnings = warningsOf(nodes[0]!);
    const [here, there]: unknown[][] = [[], []];
    await Promise.all([client(t, urls[0]!, here!), client(t, urls[1]!, there!)]);
    const circle: Record<string, unknown> = {};
    circle['self'] = circle;
    for (const impossible of [circle, 10n ** 30n]) servers[0]!.emit('said', impossible);
    const rooms = ['', '__proto__', 'a\nb', 'cut \ud83d', 'x'.repeat(100_000)];
    for (const io of servers) io.local.socketsJoin(rooms);
    for (const room of rooms) servers[0]!.to(room).emit('said', room);
    servers[0]!.emit('said', [new Map([['a', 1]]), new Set([1]), Symbol('none'), new Date(0)]);
    servers[0]!.emit('said', { bytes: Buffer.from('hi'), error: new Error('oops') });
    await until(() => here!.length === 7 && there!.length === 7, 'all events');
    t.deepEqual(here, [...rooms, [{}, {}, null, new Date(0).toJSON()], { bytes: Buffer.from('hi'), error: {} }]);
    t.deepEqual(there, here);
    t.regex(warnings.join('\n'), /cannot be sent to other servers: .*contains itself/);
    t.regex(warnings.join('\n'), /cannot be sent to other servers: .*BigInt/);
  });
}

test.serial(
  'what cannot be serialized in socket.data is left out of fetchSockets and of a recovered session',
  async (t) => {
    const { nodes, servers, urls } = await start(t, RECOVERY);
    const warnings = warningsOf(nodes[0]!);
    servers[0]!.on('connection', (socket) => {
      const timer = setInterval(() => undefined, 1_000);
      t.teardown(() => clearInterval(timer));
      socket.data = { user: 'ann', timer, socket, mark: Symbol('mark'), since: new Date(0) };
      Object.defineProperty(socket.data, 'broken', { enumerable: true, get: () => JSON.parse('{') });
      Object.assign(socket.handshake, { request: socket.request });
    });
    const got: unknown[] = [];
    const old = await client(t, urls[0]!, got);
    await untilSaved(nodes[0]!, old);
    await untilCounts(servers[1]!.of('/'), 3);
    const kept = { user: 'ann', since: new Date(0) };
    t.deepEqual((await servers[1]!.fetchSockets())[0]!.data, kept);
    servers[1]!.emit('said', 1);
    await until(() => got.length === 1, 'the event');
    old.io.engine.close();
    await until(() => servers[0]!.of('/').sockets.size === 0, 'the end of the connection');
    const resumed = resume(t, old, urls[1]!, got);
    await until(() => resumed.connected, 'the connection');
    t.deepEqual(servers[1]!.of('/').sockets.get(resumed.id!)!.data, kept);
    t.is(warnings.filter((text) => text.includes('socket.data["timer"] is left out')).length, 1);
  },
);

test('a session that has become too large is not recovered in an earlier state', async (t) => {
  const { nodes, servers, urls } = await start(t, RECOVERY);
  const warnings = warningsOf(nodes[0]!);
  const got: unknown[] = [];
  const old = await client(t, urls[0]!, got);
  await untilSaved(nodes[0]!, old);
  servers[1]!.emit('said', 1);
  await until(() => got.length === 1, 'the event');
  const socket = servers[0]!.of('/').sockets.get(old.id!)!;
  socket.data.picture = Buffer.alloc(100_000);
  await socket.leave('room');
  t.regex(warnings.join('\n'), /cannot be saved for its recovery: .*larger than/);
  const resumed = resume(t, old, urls[1]!, got);
  await until(() => resumed.connected, 'the connection');
  t.false(resumed.recovered);
});
