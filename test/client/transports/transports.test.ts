/** How the transports parse server-sent events, encode and decode frames, and close a WebSocket. */
import { once } from 'node:events';
import type { AddressInfo } from 'node:net';
import { mock } from 'node:test';
import { setImmediate as nextTurn } from 'node:timers/promises';
import test from 'ava';
import * as fc from 'fast-check';
import { WebSocketServer } from 'ws';
import { CLOSE } from '../../../lib/base/errors.js';
import { NODE } from '../../../lib/client/node-platform.js';
import { HttpReader, type ReaderHost } from '../../../lib/client/transports/http-reader.js';
import { decodeAllData, decodeFrame, encodeItems, encodeMessage } from '../../../lib/client/transports/json.js';
import { SseParser } from '../../../lib/client/transports/sse-events.js';
import type { TransportConnection, TransportContext } from '../../../lib/client/transports/transport.js';
import { loadWebSocket } from '../../../lib/client/transports/websocket.js';
import { readJsonFrame } from '../../../lib/wire/client/codec-json.js';
import type { ClientMessage } from '../../../lib/wire/messages.js';
import { encodeData } from '../../../lib/wire/payload.js';

test('a stream of server-sent events is parsed correctly, wherever its bytes are split', async (t) => {
  const text =
    ':\n\nretry: 1000\n\nevent: gap\nid: 1~a\ndata: {"ü":"€😀"}\n\ndata: one\r\ndata:two\r\n\r\nid: only\n\ndata\n\n';
  const bytes = new TextEncoder().encode(text);
  const expected = [
    { event: 'gap', data: '{"ü":"€😀"}' },
    { event: '', data: 'one\ntwo' },
    { event: '', data: '' },
  ];
  t.deepEqual(new SseParser().push(bytes), expected);
  const property = fc.property(fc.array(fc.nat(bytes.length), { maxLength: 12 }), (cuts) => {
    const parser = new SseParser();
    const ends = [...new Set(cuts)].sort((a, b) => a - b);
    const parts = [...ends, bytes.length].map((end, i) => bytes.subarray(ends[i - 1] ?? 0, end));
    const events = parts.flatMap((part) => parser.push(part));
    return JSON.stringify(events) === JSON.stringify(expected);
  });
  await t.notThrowsAsync(fc.assert(property, { seed: 1, numRuns: 300 }));
});

test.serial('a poll that is downloading is silent only since its last bytes', async (t) => {
  let now = 0;
  mock.method(performance, 'now', () => now);
  t.teardown(() => mock.restoreAll());
  const { readable, writable } = new TransformStream();
  const host: Partial<ReaderHost> = {
    helloUrl: 'http://a',
    urlFor: () => '',
    abortable: (run) => run(new AbortController()),
    read: async () => new Response(readable),
  };
  const context: Partial<TransportContext> = {
    readerOf: () => ({ knownPosition: undefined, members: null, isRemoved: false }),
  };
  const reader = new HttpReader(host as ReaderHost, context as TransportContext, false);
  t.teardown(() => reader.close());
  reader.subscribe('room', 'now');
  await nextTurn();
  now = 50_000;
  await writable.getWriter().write(Buffer.from('{'));
  await nextTurn();
  now = 70_000;
  t.is(reader.silentMs, 20_000);
});

test('an endless event is refused before it fills the memory', (t) => {
  const parser = new SseParser();
  const line = new TextEncoder().encode(`data: ${'x'.repeat(1_000_000)}\n`);
  t.throws(() => {
    for (let i = 0; i < 10; i++) parser.push(line);
  });
});

test('a node reads each message as the client wrote it', (t) => {
  const messages: ClientMessage[] = [
    { type: 'connect', user: 'älice', after: 'now' },
    { type: 'subscribe', channel: 'a "quoted" room', after: '1~log-id-1.a' },
    {
      type: 'publish',
      ref: 7,
      messages: [
        { channel: 'a', data: '{"x": [1, 2]}', publisher: 'publisher', seq: 3, ageMs: 5 },
        { channel: 'ü', data: '"text"', id: 'an "id"' },
        { channel: 'b', data: Uint8Array.from([0, 1, 255]), publisher: 'publisher', seq: 1 },
      ],
    },
    { type: 'history', ref: 8, channel: 'a', limit: 3 },
    { type: 'ping' },
  ];
  const received: ClientMessage[] = [];
  const reader = {
    message: (m: ClientMessage): void => void received.push(m),
    onInvalidMessage: (error: unknown): void => t.fail(JSON.stringify(error)),
  };
  readJsonFrame(`[${messages.map(encodeMessage).join(',')}]`, reader);
  for (const m of messages) readJsonFrame(encodeMessage(m), reader);
  t.deepEqual(received, [...messages, ...messages]);
  t.is(encodeItems([]), '[]');
});

test('every kind of byte array is published as bytes', (t) => {
  const bytes = Uint8Array.from([1, 2, 3, 4]);
  for (const data of [bytes, bytes.buffer, new DataView(bytes.buffer), new Uint16Array(bytes.buffer)]) {
    t.deepEqual(encodeData(data), bytes);
  }
  t.deepEqual(encodeData(new DataView(bytes.buffer, 1, 2)), Uint8Array.from([2, 3]));
});

test('bytes come back as bytes, and a frame without a message fails with `bad-json`', (t) => {
  const frame = decodeFrame(
    '{"type":"message","id":"i","channel":"c","data":"AAH/","encoding":"base64","position":"1~","time":1}',
  );
  t.false(Array.isArray(frame));
  const message = decodeAllData(frame as Exclude<typeof frame, unknown[]>);
  t.deepEqual(message, {
    type: 'message',
    id: 'i',
    channel: 'c',
    data: Uint8Array.from([0, 1, 255]),
    position: '1~',
    time: 1,
  });
  t.throws(() => decodeFrame('{'), { code: 'bad-json' });
  t.throws(() => decodeFrame('3'), { code: 'bad-json' });
});

test('the bytes of edits in a page of history come back as bytes', (t) => {
  const edit = { id: 'a', channel: 'room', position: '1~', time: 0 };
  const page = { type: 'history', ref: 1, messages: [], position: '1~', gap: false } as const;
  const edited = [{ ...edit, data: 'AQI=', encoding: 'base64' }];
  t.deepEqual(decodeAllData({ ...page, edited }), { ...page, edited: [{ ...edit, data: Uint8Array.of(1, 2) }] });
});

test.serial('an error of sending is logged, unless the WebSocket is closing', async (t) => {
  const warn = mock.method(console, 'warn', () => {});
  t.teardown(() => warn.mock.restore());
  for (const readyState of [1, 2]) {
    const send = (): never => {
      throw new Error(`state ${readyState}`);
    };
    const open = await loadWebSocket({ ...NODE, loadSocket: async () => () => ({ readyState, send }) as never }, {});
    open('http://127.0.0.1', {} as never, { clientAgeMs: () => 0 } as never).send({ type: 'ping' } as ClientMessage);
    await nextTurn();
  }
  t.deepEqual(
    warn.mock.calls.map((call) => String(call.arguments[1])),
    ['Error: state 1'],
  );
});

test('a WebSocket closes even if the reason is longer than a close frame allows', async (t) => {
  const server = new WebSocketServer({ port: 0, host: '127.0.0.1' });
  await once(server, 'listening');
  const open = await loadWebSocket(NODE, {});
  const url = `http://127.0.0.1:${(server.address() as AddressInfo).port}`;
  const context = {
    apiKey: undefined,
    parseJson: JSON.parse,
    clientAgeMs: () => 0,
    positionOf: () => undefined,
    presenceOf: () => undefined,
  };
  const accepted = once(server, 'connection');
  const connection = await new Promise<TransportConnection>((resolve) => {
    const events = { onWorking: () => {}, onOpen: () => resolve(opened), onMessage: () => {}, onClose: () => {} };
    const opened = open(url, events, context);
  });
  const [socket] = await accepted;
  connection.close(CLOSE.badFrame, '日'.repeat(100));
  const [code] = await once(socket, 'close');
  t.is(code, CLOSE.badFrame);
  server.close();
});
