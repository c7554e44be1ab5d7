import test from 'ava';
import * as fc from 'fast-check';
import { unpack } from 'msgpackr';
import { type ErrorBody, HalodError } from '../../../lib/base/errors.js';
import { LIMITS } from '../../../lib/base/limits.js';
import { decodeBase64, encodeBase64 } from '../../../lib/wire/base64.js';
import {
  entryFields,
  entryJson,
  messageJson,
  readJsonFrame,
  readPublishBody,
  serverJson,
} from '../../../lib/wire/client/codec-json.js';
import { entryMsgpack, readMsgpackFrame, serverMsgpack } from '../../../lib/wire/client/codec-msgpack.js';
import type { Entry } from '../../../lib/wire/entry/entry.js';
import type { LogId } from '../../../lib/wire/ids.js';
import type { ClientMessage } from '../../../lib/wire/messages.js';
import { scanMsgpack } from '../../../lib/wire/msgpack-scan.js';
import { clientMsgpack, readServerMsgpack } from './client-msgpack.js';

interface Read {
  readonly messages: ClientMessage[];
  readonly refused: { error: ErrorBody; ref: number | undefined; channel: string | undefined }[];
}

function read(frame: string | Uint8Array): Read {
  const result: Read = { messages: [], refused: [] };
  const reader = {
    message: (message: ClientMessage) => void result.messages.push(message),
    onInvalidMessage: (error: ErrorBody, ref: number | undefined, channel: string | undefined) =>
      void result.refused.push({ error, ref, channel }),
  };
  if (typeof frame === 'string') readJsonFrame(frame, reader);
  else readMsgpackFrame(frame, reader);
  return result;
}

/** The data of all published messages in a frame. */
function dataOf(frame: string): unknown[] {
  return read(frame).messages.flatMap((m) => (m.type === 'publish' ? m.messages.map((item) => item.data) : []));
}

const entry = (fields: Partial<Entry> = {}): Entry => ({
  logId: 'AAAAAAAA' as LogId,
  s: 7,
  user: '',
  channel: 'room "1"',
  id: 'id-1',
  explicitId: 'id-1',
  buffer: Buffer.alloc(0),
  start: 0,
  publisher: '',
  seq: 0,
  time: 1_700_000_000_000,
  data: '{"a":1}',
  others: '~BBBBBBBB.5', // the rest of its position
  ...fields,
});

test('messages of a client are read with all their fields', (t) => {
  const messages: ClientMessage[] = [
    { type: 'connect', user: 'alice', token: 't', relay: true, after: 'start' },
    { type: 'connect' },
    { type: 'subscribe', channel: 'room', after: '1~AAAAAAAA.1' },
    { type: 'unsubscribe', channel: 'room' },
    { type: 'history', ref: 1, channel: 'room', after: 'now', limit: 5 },
    { type: 'presence', ref: 2, channel: 'room' },
    { type: 'refresh', token: 't' },
    { type: 'ping' },
  ];
  t.deepEqual(read(JSON.stringify(messages)).messages, messages);
  for (const message of messages) t.deepEqual(read(clientMsgpack(message)).messages, [message]);
});

test('unknown fields are ignored, unknown types refused', (t) => {
  t.deepEqual(read('{"type":"ping","extra":{"deep":[1]}}').messages, [{ type: 'ping' }]);
  t.is(read('{"type":"pang"}').refused[0]!.error.code, 'bad-request');
});

test('wherever data is in a frame, its text is kept as it was sent, except that line breaks become spaces', (t) => {
  t.deepEqual(dataOf('{"type":"publish","ref":1,"messages":[{"channel":"a","data":1.0}]}'), ['1.0']);
  t.deepEqual(
    dataOf(
      ' [ {"type":"ping"} ,\n{"messages":[{"data" : {"data":"]}\\"" } ,"channel":"a"},{"channel":"b","data":[ ]}],"ref":0,"type":"publish"} ] ',
    ),
    ['{"data":"]}\\"" }', '[ ]'],
  );
  t.deepEqual(
    dataOf('{"type":"publish","ref":1,"messages":[{"channel":"a","data":1,"data":2}]}'),
    ['2'],
    'the last value of a repeated key counts',
  );
  t.deepEqual(dataOf('{"type":"publish","ref":1,"messages":[{"channel":"a","d\\u0061ta":"x"}]}'), ['"x"']);
  t.deepEqual(
    dataOf('{"type":"publish","ref":1,"messages":[{"channel":"a","data":{\n"x":\r\n1}}]}'),
    ['{ "x": 1}'],
    'line breaks would break up SSE and NDJSON',
  );
});

test('any JSON value goes through publish unchanged', async (t) => {
  const seed = Date.now() % 1e9;
  t.log(`seed ${seed}`);
  await fc.assert(
    fc.property(
      fc.array(fc.record({ before: fc.jsonValue(), data: fc.jsonValue({ maxDepth: 5 }), after: fc.jsonValue() }), {
        maxLength: 5,
      }),
      fc.constantFrom(0, 1, 2, '\t'),
      (items, indent) => {
        // unknown fields, which are ignored, surround the data and the list
        const messages = items.map(({ before, data, after }) => ({ '"\\': before, channel: 'c', data, x: after }));
        const frame = JSON.stringify({ type: 'publish', ref: 1, extra: messages, messages }, null, indent);
        const expected = items.map((item) => JSON.stringify(item.data));
        const withoutIndent = (data: unknown) => JSON.stringify(JSON.parse(data as string));
        t.deepEqual(dataOf(frame).map(withoutIndent), expected);
        const withIds = items.map(({ data }) => ({ id: '"\\', data, channel: 'c' }));
        const body = readPublishBody(JSON.stringify({ messages: withIds }, null, indent));
        t.false(body.single);
        t.deepEqual(
          body.items.map(({ data }) => withoutIndent(data)),
          expected,
        );
      },
    ),
    { seed, numRuns: 300 },
  );
});

test('in a MessagePack frame, bytes stay bytes, other data becomes JSON text, and nested bytes are refused', (t) => {
  const messages = [
    { channel: 'a', data: { x: [1, null, 'é'] } },
    { channel: 'a', data: Buffer.from([1, 2]) },
  ];
  const { messages: out } = read(clientMsgpack({ type: 'publish', ref: 1, messages }));
  const items = out[0]!.type === 'publish' ? out[0]!.messages : [];
  t.is(items[0]!.data, '{"x":[1,null,"é"]}');
  t.deepEqual(items[1]!.data, new Uint8Array([1, 2]));
  const nested = read(
    clientMsgpack({ type: 'publish', ref: 2, messages: [{ channel: 'a', data: { x: Buffer.from([1]) } }] }),
  );
  t.like(nested.messages, [{ ref: 2, messages: [{ error: { code: 'bad-request' } }] }]);
});

test('if the `messages` of a publish are not a list, the error is reported with its ref', (t) => {
  const { refused } = read('{"type":"publish","ref":9,"messages":5}');
  t.like(refused, [{ ref: 9, error: { code: 'bad-request' } }]);
});

test('an invalid message in a publish gets an error, and a valid one beside it does not', (t) => {
  const tooLarge = JSON.stringify('x'.repeat(LIMITS.dataBytesMax));
  for (const [invalid, code] of [
    ['5', 'bad-request'],
    ['{"data":1}', 'bad-channel'],
    ['{"channel":"c"}', 'bad-request'],
    [`{"channel":"c","data":${tooLarge}}`, 'too-large'],
    ['{"channel":4,"data":1}', 'bad-channel'],
    ['{"channel":"c","data":1,"id":5}', 'bad-id'],
    ['{"channel":"c","data":1,"publisher":"short","seq":1}', 'bad-request'],
    ['{"channel":"c","data":1,"publisher":"longenough"}', 'bad-request'],
    ['{"channel":"c","data":1,"publisher":"longenough","seq":0}', 'bad-request'],
    ['{"channel":"c","data":1,"ageMs":-1}', 'bad-request'],
    ['{"channel":"c","data":"x","encoding":"hex"}', 'bad-request'],
  ] as const) {
    const frame = `{"type":"publish","ref":9,"messages":[{"channel":"a","data":1},${invalid}]}`;
    const [publish] = read(frame).messages as Extract<ClientMessage, { type: 'publish' }>[];
    t.is(publish!.messages[0]!.error, undefined);
    t.is(publish!.messages[1]!.error?.code, code, invalid.slice(0, 80));
  }
});

test('a position or token of another type gets an error that asks for a string', (t) => {
  for (const fields of ['"type":"subscribe","after":17', '"type":"history","before":17', '"type":"refresh","token":17'])
    t.regex(JSON.stringify(read(`{${fields},"ref":1,"channel":"a"}`)), /must be a string/, fields);
});

test('if a key is repeated, the last value counts, as in JSON.parse', (t) => {
  const { messages } = read(
    '{"messages":[{"channel":"x","data":1}],"type":"publish","ref":1,"messages":[{"channel":"a","data":[1],"data":{"b" : 2}} , {"d\\u0061ta":"]}","channel":"b"}]}',
  );
  const [publish] = messages;
  t.is(publish?.type, 'publish');
  if (publish?.type !== 'publish') return;
  t.deepEqual(
    publish.messages.map(({ channel, data }) => [channel, data]),
    [
      ['a', '{"b" : 2}'],
      ['b', '"]}"'],
    ],
  );
});

test('in a list over HTTP, only the message whose data is nested too deeply is refused', (t) => {
  const deep = '['.repeat(LIMITS.jsonDepthMax + 1) + ']'.repeat(LIMITS.jsonDepthMax + 1);
  const { items } = readPublishBody(`{"messages":[{"channel":"a","data":${deep}},{"channel":"b","data":1}]}`);
  t.is(items[0]!.error?.code, 'bad-request');
  t.is(items[1]!.error, undefined);
});

test('an entry is written with its position, and with `publisher` and `seq` if it has them', (t) => {
  t.is(
    entryJson(entry()),
    '{"id":"id-1","channel":"room \\"1\\"","data":{"a":1},"position":"1~AAAAAAAA.7~BBBBBBBB.5","time":1700000000000}',
  );
  t.is(
    messageJson(entryFields(entry({ publisher: 'pub12345', seq: 3, others: '' }))),
    '{"type":"message","id":"id-1","channel":"room \\"1\\"","data":{"a":1},"position":"1~AAAAAAAA.7","time":1700000000000,"publisher":"pub12345","seq":3}',
  );
  const bytes = JSON.parse(entryJson(entry({ data: new Uint8Array([255, 0]) })));
  t.is(bytes.data, '/wA=');
  t.is(bytes.encoding, 'base64');
  const [message] = readServerMsgpack(entryMsgpack(entry()));
  t.deepEqual(message, { type: 'message', ...JSON.parse(entryJson(entry())) });
});

test('bytes in a history answer become base64 in JSON', (t) => {
  const message = { id: 'i', channel: 'c', data: new Uint8Array([1]), position: '1~', time: 0 };
  const answer = JSON.parse(serverJson({ type: 'history', ref: 1, messages: [message], position: '1~', gap: false }));
  t.is(answer.messages[0].data, 'AQ==');
  t.is(answer.messages[0].encoding, 'base64');
});

test('any bytes are unchanged after encoding as base64 and decoding', async (t) => {
  await fc.assert(
    fc.property(
      fc.uint8Array({ maxLength: 300 }),
      (bytes) => void t.deepEqual(decodeBase64(encodeBase64(bytes)), bytes),
    ),
  );
  // more bytes than `encodeBase64` converts at a time
  t.is(encodeBase64(new Uint8Array(100_000)).length, 133_336);
});

test('whatever a frame contains, only a HalodError is thrown', async (t) => {
  const seed = Date.now() % 1e9;
  t.log(`seed ${seed}`);
  const allowHalodError = (act: () => void): void => {
    try {
      act();
    } catch (error) {
      if (!(error instanceof HalodError)) throw error;
    }
  };
  await fc.assert(
    fc.property(fc.uint8Array({ maxLength: 200 }), (bytes) => allowHalodError(() => read(bytes))),
    { seed, numRuns: 3_000 },
  );
  await fc.assert(
    fc.property(fc.string({ unit: 'binary', maxLength: 200 }), (text) => allowHalodError(() => read(text))),
    { seed, numRuns: 1_000 },
  );
  t.pass();
});

test('the MessagePack scanner accepts encoded messages, and no truncated ones', async (t) => {
  const seed = Date.now() % 1e9;
  t.log(`seed ${seed}`);
  await fc.assert(
    fc.property(fc.jsonValue({ maxDepth: 8 }), fc.nat(), (value, cut) => {
      const bytes = clientMsgpack({ value });
      scanMsgpack(bytes);
      t.throws(() => scanMsgpack(bytes.subarray(0, cut % bytes.length)), { instanceOf: HalodError });
    }),
    { seed, numRuns: 500 },
  );
});

test('a frame with too many lists, objects or fields is refused before it is parsed', (t) => {
  const count = LIMITS.jsonValuesMax + 1;
  const fields = Array.from({ length: count }, (_, i) => `"${i.toString(36)}":0`).join();
  for (const text of ['['.repeat(count) + ']'.repeat(count), `[${'{},'.repeat(count)}0]`, `{${fields}}`]) {
    t.throws(() => read(text), { code: 'too-large' });
  }
  const quoted = JSON.stringify({ type: 'subscribe', channel: '[{:'.repeat(count) });
  t.notThrows(() => read(quoted), 'brackets and colons within a string do not count');
});

test('hostile frames of 100 kB, as text or bytes, are read quickly', (t) => {
  const hostile: (string | Uint8Array)[] = [
    `{"type":"publish","ref":1,"messages":[{"channel":"c","data":"${'\\\\'.repeat(50_000)}"}]}`,
    `{"type":"publish","ref":1,"messages":[{"channel":"c","data":"${'\\"'.repeat(50_000)}"}]}`,
    `{"type":"publish","ref":1,"messages":${'['.repeat(50_000)}${']'.repeat(50_000)}}`,
    // MessagePack: lists that claim 3.7 billion elements each, nested lists of one element, nested maps of one field
    Buffer.alloc(100_000, 0xdd),
    Buffer.alloc(100_000, 0x91),
    Buffer.alloc(100_000, 0x81),
  ];
  const start = process.cpuUsage();
  for (const frame of hostile) {
    try {
      read(frame);
    } catch (error) {
      t.true(error instanceof HalodError);
    }
  }
  const { user } = process.cpuUsage(start);
  // linear time is some milliseconds, and quadratic time would be minutes
  t.true(user < 2_000_000, `${user} µs`);
});

test('data with field names that every JavaScript object has can be written as MessagePack', (t) => {
  const data = { constructor: 1, toJSON: 1, hasOwnProperty: 1 };
  const frame = serverMsgpack({
    type: 'members',
    channel: 'a',
    version: '1',
    complete: true,
    members: [{ user: 'u', state: data, states: [data] }],
    count: 1,
    anonymous: 0,
  });
  const [message] = readServerMsgpack(frame);
  t.deepEqual(message?.type === 'members' ? message.members?.[0]?.state : undefined, data);
});

test('a MessagePack reader in JavaScript gets numbers up to 2⁵³ as numbers, and every field of a page of history', (t) => {
  const deleted = [{ id: 'a', position: '1~' }];
  const messages = [{ id: 'b', channel: 'c', position: '1~', time: 1_797_510_000_000, data: Number.MAX_SAFE_INTEGER }];
  const page = { type: 'history', ref: 1, messages, position: '1~', gap: false, deleted } as const;
  t.deepEqual(unpack(serverMsgpack(page)), page);
});

test('readers get tagged fields in JSON and in MessagePack', (t) => {
  const fields = { key: 'a "key"', replaces: 'é' };
  t.like(JSON.parse(entryJson(entry(fields))), fields);
  t.like(readServerMsgpack(entryMsgpack(entry(fields)))[0], fields);
});
