/** The bytes in this file are those that 1.0.0-rc.1 sends. */
import test from 'ava';
import fc from 'fast-check';
import { Unpackr } from 'msgpackr';
import { frameFromV1, frameToV1 } from '../../lib/node/links/legacy-v1.js';
import { newEntry } from '../../lib/wire/entry/entry-bytes.js';
import { readForwarded } from '../../lib/wire/entry/entry-reader.js';
import type { NodeId } from '../../lib/wire/ids.js';
import { decodeFrame, encodeFrame } from '../../lib/wire/peer/peer-frame.js';
import { decodeRouting, type EncodedMessage } from '../../lib/wire/peer/routing.js';
import { decodeForwards, encodeForwards } from './peer/forwards-of.js';

const unpackr = new Unpackr({ useRecords: false });
const unpack = (hex: string): EncodedMessage => unpackr.unpack(Buffer.from(hex, 'hex'));
const fromV1 = (...messages: EncodedMessage[]) => decodeFrame(frameFromV1(encodeFrame('', '', messages))).messages;
const toV1 = (...messages: EncodedMessage[]) => decodeFrame(frameToV1(encodeFrame('', '', messages))).messages;

const FORWARDS = Buffer.from(
  '29050c726f6f6d3a31067075620700070000007b2261223a317d02c80105c3a9000278010400000022c3bc2211c8010263067075' +
    '62ac02066f776e02020000000102',
  'hex',
);
const MESSAGE = { channel: 'room', user: '', explicitId: 'x', publisher: '', seq: 0, data: '1' };

test('a batch of forwarded publishes is translated', (t) => {
  const forwards = decodeForwards(fromV1([55, FORWARDS])[0]![1] as Uint8Array);
  t.like(
    forwards.map((forward) => ({ ...forward, ...readForwarded(forward.entry) })),
    [
      { req: 5, hops: 1, ageMs: 0, channel: 'room:1', id: 'pub.7', data: '{"a":1}' },
      { req: 205, hops: 2, ageMs: 1, channel: 'é', id: 'x', publisher: '', data: '"ü"' },
      { req: 405, hops: 1, ageMs: 2, channel: 'c', id: 'own', publisher: 'pub', seq: 300, data: Buffer.from([1, 2]) },
    ],
  );
});

test('any forwarded publish is the same after a round trip', (t) => {
  const name = fc.string({ unit: 'binary', minLength: 1, maxLength: 20 });
  const common = {
    channel: name,
    user: fc.constantFrom('', 'alice', 'Zoë'),
    explicitId: name,
    data: fc.oneof(fc.json({ maxDepth: 3 }), fc.uint8Array({ maxLength: 30 })),
  };
  const stored = fc.record({
    ...common,
    explicitId: fc.oneof(fc.constant(''), name),
    publisher: fc.constant('publisher'),
    seq: fc.integer({ min: 1, max: 2 ** 40 }),
    kind: fc.constantFrom(undefined, 'end', 'failure', 'deletion'),
  });
  const forward = fc.oneof(
    fc.tuple(stored, fc.integer({ min: 1 }), fc.nat()).map(([m, req, ageMs]) => ({ req, ageMs, entry: newEntry(m) })),
    fc.tuple(fc.record(common), fc.constantFrom(null, 'a-node-id' as NodeId)).map(([m, toNode]) => {
      return { req: 0, toNode, entry: newEntry({ ...MESSAGE, ...m, kind: 'ephemeral' }) };
    }),
  );
  fc.assert(
    fc.property(forward, (fields) => {
      const sent = [57, encodeForwards(fields)];
      t.deepEqual(fromV1(...toV1(sent)), [sent]);
    }),
    { seed: 1 },
  );
});

test('entries for readers are translated in both directions, and other messages stay as they are', (t) => {
  const stored = ['AbCdEf01', 300, '', 'p.7', 'publisher', 7, 1_700_000_000_000, '{"a":1}', '~BBBBBBBB.2'];
  const messages = [
    unpack(
      '952fa6726f6f6d3a310306929aa84162436445663031cd012ca0a3702e37a97075626c697368657207cb4278bcfe56800000a77b2261223a317da00294a3626f62a17807a131',
    ),
    [52, 2, 'c', true, ['age', '1~'], [stored], '1~', true, false],
    [50, 'c', 3],
  ];
  const read = fromV1(...messages);
  t.like(read.map(decodeRouting), [
    {
      type: 'feed-entries',
      at: 6,
      entries: [
        { logId: 'AbCdEf01', s: 300, id: 'p.7', seq: 7, time: 1_700_000_000_000, data: '{"a":1}', kind: 'end' },
        { user: 'bob', id: 'x', time: 7, data: '1', kind: 'ephemeral' },
      ],
    },
    { type: 'read-answer', entries: [{ channel: 'c', others: '~BBBBBBBB.2' }], complete: true },
  ]);
  t.deepEqual(toV1(...read), messages);
});

test('an entry with invalid data is read as an erased one, and an end stays an end', (t) => {
  const entry = ['AAAAAAAA', 1, '', 'id', '', 0, 5, `${'['.repeat(33)}${']'.repeat(33)}`, ''];
  t.like(decodeRouting(fromV1([47, 'room', 1, 0, [entry, [...entry, 2], [...entry, 5], ['', 'id', 5, '{']]])[0]!), {
    entries: [
      { data: 'null', kind: 'erased', s: 1 },
      { data: 'null', kind: 'end', s: 1 },
      { data: 'null', kind: 'erased', s: 1 },
      { data: 'null', kind: 'erased', s: 0 },
    ],
  });
});

test('a publish with a tagged field is not forwarded to a node that would drop the field', (t) => {
  t.deepEqual(toV1([57, encodeForwards({ entry: newEntry({ ...MESSAGE, key: 'k' }) })]), []);
});

test('a malformed message is left for the core to refuse', (t) => {
  for (const message of [[55, 'text'], [55, FORWARDS.subarray(0, 9)], [47, 'c', 1, 0, [['short']]], [52]])
    t.throws(() => fromV1(message).map(decodeRouting), { message: /^no message has the number/ });
});
