/** The messages of the load generator, and its clock. */
import test from 'ava';
import { nowMicros } from '../../bench/harness/clock.js';
import {
  channelAt,
  fillPayload,
  findPayload,
  microsAt,
  PAYLOAD_BYTES_MIN,
  paddedPayload,
  sequenceAt,
} from '../../bench/harness/payload.js';

test('a payload is JSON of exactly the size asked for', (t) => {
  for (const bytes of [PAYLOAD_BYTES_MIN, 128, 1_000]) {
    const payload = paddedPayload(bytes);
    fillPayload(payload, 12, 34, 56_789_012_345.6);
    t.is(payload.length, bytes);
    t.deepEqual(JSON.parse(payload.toString()).s, '00000012');
  }
  t.throws(() => paddedPayload(PAYLOAD_BYTES_MIN - 1), { instanceOf: RangeError });
});

test('the fields of a payload are read back, including their smallest and largest values', (t) => {
  const payload = paddedPayload(128);
  for (const [sequence, channel, micros] of [
    [0, 0, 0],
    [99_999_999, 9_999_999, 999_999_999_999_999],
    [1, 2, 1_234_567_890_123.9],
  ] as const) {
    fillPayload(payload, sequence, channel, micros);
    t.is(sequenceAt(payload, 0), sequence);
    t.is(channelAt(payload, 0), channel);
    t.is(microsAt(payload, 0), Math.floor(micros));
  }
});

test('all payloads of a frame are found, whatever is between them', (t) => {
  const payload = paddedPayload(PAYLOAD_BYTES_MIN).toString();
  const [before, between] = ['[{"data":', '},{"data":'];
  const frame = Buffer.from(`${before}${payload}${between}${payload}}]`);
  const first = findPayload(frame, 0, frame.length);
  const second = findPayload(frame, first + PAYLOAD_BYTES_MIN, frame.length);
  t.is(first, before.length);
  t.is(second, before.length + PAYLOAD_BYTES_MIN + between.length);
  t.is(findPayload(frame, second + PAYLOAD_BYTES_MIN, frame.length), -1);
});

test('a payload cut off by the end of its frame is ignored', (t) => {
  const frame = Buffer.concat([Buffer.from('x'), paddedPayload(PAYLOAD_BYTES_MIN)]);
  t.is(findPayload(frame, 0, frame.length - 1), -1);
});

test('the clock does not go backwards', (t) => {
  let previous = nowMicros();
  for (let index = 0; index < 1_000; index++) {
    const now = nowMicros();
    t.true(now >= previous);
    previous = now;
  }
});
