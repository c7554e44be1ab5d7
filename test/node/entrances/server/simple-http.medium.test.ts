/** Whatever the reader of simple requests recognises, `node:http` must read in the same way. */
import { createServer, type IncomingMessage } from 'node:http';
import type { Socket } from 'node:net';
import { Duplex } from 'node:stream';
import { setImmediate as nextTurn } from 'node:timers/promises';
import test from 'ava';
import * as fc from 'fast-check';
import { readSimpleHead, upgradeRequestOf } from '../../../../lib/node/entrances/server/simple-http.js';

const PUBLISH = ['POST /v1/publish HTTP/1.1', 'Host: a', 'Content-Length: 2'];
const UPGRADE = ['GET /v1/ws?user=a%20b HTTP/1.1', 'Host: a', 'Connection: Upgrade', 'Upgrade: websocket'];
const OTHER_HEADERS = [
  'Accept: */*',
  'Authorization: Bearer a b',
  'Connection: close',
  'Connection: keep-alive',
  'Connection: keep-alive, Upgrade',
  'constructor: 1',
  'Content-Length: 3',
  'Content-Type: application/json',
  'Cookie: a=1',
  'Expect: 100-continue',
  'host: b',
  'Proxy-Connection: close',
  'Set-Cookie: a=1',
  'Transfer-Encoding: chunked',
  'Upgrade: websocket',
  '__proto__: 1',
];

const textOf = (lines: string[]) => `${lines.join('\r\n')}\r\n\r\n{}`;
const bytesOf = (text: string) => Buffer.from(text, 'latin1');

function fieldsOf(request: IncomingMessage) {
  const { method, url, headers, rawHeaders, httpVersion, httpVersionMajor, httpVersionMinor, complete } = request;
  return { method, url, headers, rawHeaders, httpVersion, httpVersionMajor, httpVersionMinor, complete };
}

/** The first request that `node:http` finds in the bytes, and the bytes after its head. */
async function readByNode(bytes: Buffer) {
  let found: { kind: string; request: IncomingMessage; rest: Buffer } | undefined;
  const server = createServer((request, response) => {
    const own = { kind: response.shouldKeepAlive ? 'publish' : 'closes', request, rest: Buffer.alloc(0) };
    found ??= own;
    request.on('data', (chunk) => (own.rest = Buffer.concat([own.rest, chunk]))).on('error', () => {});
  });
  server.on('upgrade', (request, _socket, rest) => (found ??= { kind: 'upgrade', request, rest }));
  const socket = new Duplex({ read: () => {}, write: (_chunk, _encoding, done) => done() });
  server.on('clientError', () => {}).emit('connection', socket);
  socket.push(bytes);
  await nextTurn();
  socket.destroy();
  return found;
}

const edit = fc.record({
  at: fc.nat(),
  removes: fc.nat(1),
  adds: fc.oneof(
    fc.constantFrom('', ' ', '\t', '\r', '\n', '\r\n', ':', '0', '+', ','),
    fc.nat(255).map(String.fromCharCode),
  ),
});

const requests = fc
  .tuple(fc.constantFrom(PUBLISH, UPGRADE), fc.array(fc.constantFrom(...OTHER_HEADERS), { maxLength: 2 }))
  .chain(([lines, more]) =>
    fc.array(edit, { maxLength: 2 }).map((edits) => {
      let text = textOf([...lines, ...more]);
      for (const { at, removes, adds } of edits)
        text = text.slice(0, at % text.length) + adds + text.slice((at % text.length) + removes);
      return text;
    }),
  );

test('node:http finds the same request, and the same end of its head, in every simple one', async (t) => {
  const recognised = { publish: 0, upgrade: 0 };
  const property = fc.asyncProperty(requests, async (text) => {
    const bytes = bytesOf(text);
    const head = readSimpleHead(bytes);
    if (head === null) return;
    recognised[head.kind]++;
    const found = await readByNode(bytes);
    t.is(found?.kind, head.kind, text);
    const { request, rest } = found!;
    const bodyBytes = Number(head.headers['content-length'] ?? bytes.length);
    t.deepEqual(rest, bytes.subarray(head.length, head.length + bodyBytes), text);
    if (head.kind === 'publish') t.deepEqual([request.url, request.headers], [head.url, head.headers], text);
    else t.deepEqual(fieldsOf(upgradeRequestOf(head, request.socket as Socket)), fieldsOf(request), text);
  });
  await fc.assert(property, { seed: 20_261_226, numRuns: 6_000 });
  t.true(recognised.publish > 300 && recognised.upgrade > 300, JSON.stringify(recognised));
});

test('a head that is cut, too long or has too many headers is left to node:http', (t) => {
  const text = textOf(PUBLISH);
  t.is(readSimpleHead(bytesOf(text))?.length, text.length - 2);
  for (let length = 0; length < text.length - 2; length++) t.is(readSimpleHead(bytesOf(text.slice(0, length))), null);
  t.is(readSimpleHead(bytesOf(textOf([...PUBLISH, `Cookie: ${'a'.repeat(9_000)}`]))), null);
  t.is(readSimpleHead(bytesOf(textOf([...PUBLISH, ...Array.from({ length: 60 }, (_, i) => `X-${i}: 1`)]))), null);
});
