/** The frames of a plain socket, split and then read by the parser of ws. */
import type { Writable } from 'node:stream';
import test from 'ava';
import * as fc from 'fast-check';
import * as ws from 'ws';
import { FrameSplitter } from '../../../../lib/node/entrances/sockets/frame-splitter.js';
import { numbered } from './services.js';

const { Receiver, Sender } = ws as unknown as {
  Receiver: new (options: object) => Writable;
  Sender: { frame(data: Buffer, options: object): Buffer[] };
};
const BYTES = numbered(200_000);

const frame = (opcode: number, fin: boolean, data: Buffer, mask = true): Buffer =>
  Buffer.concat(Sender.frame(data, { opcode, fin, mask, readOnly: true }));

/** What ws makes of the stream if it arrives in chunks of these sizes. */
async function parse(stream: Buffer, sizes: readonly number[] = [stream.length]) {
  const got = { data: [] as Buffer[], pings: 0, error: '' };
  const receiver = new Receiver({ isServer: true, maxPayload: 65_536 })
    .on('message', (data: Buffer) => got.data.push(data))
    .on('ping', () => got.pings++)
    .on('error', (error: NodeJS.ErrnoException) => (got.error = error.code!));
  const splitter = new FrameSplitter();
  for (let at = 0, i = 0; at < stream.length;) {
    const end = at + sizes[i++ % sizes.length]!;
    receiver.write(splitter.split(stream.subarray(at, end)));
    at = end;
  }
  await new Promise((resolve) => receiver.end().once('close', resolve));
  return got;
}

test('the bytes and the pings arrive, however messages are fragmented and the stream is cut', async (t) => {
  const length = fc.constantFrom(0, 1, 125, 126, 32_767, 32_768, 32_769, 65_535, 65_536, 65_537, 200_000);
  const messages = fc.array(fc.array(length, { minLength: 1, maxLength: 3 }), { maxLength: 4 });
  const sizes = fc.array(fc.integer({ min: 1, max: 15 }), { maxLength: 20 }).map((small) => [...small, 32_760]);
  await fc.assert(
    fc.asyncProperty(messages, sizes, async (lengths, cuts) => {
      const frames = lengths.flatMap((parts) =>
        parts.flatMap((n, i) => [
          frame(i === 0 ? 2 : 0, i === parts.length - 1, BYTES.subarray(0, n)),
          frame(9, true, Buffer.of(1)),
        ]),
      );
      const { data, pings, error } = await parse(Buffer.concat(frames), cuts);
      t.deepEqual([pings, error], [lengths.flat().length, '']);
      t.true(Buffer.concat(data).equals(Buffer.concat(lengths.flat().map((n) => BYTES.subarray(0, n)))));
    }),
    { seed: 1, numRuns: 100 },
  );
});

test('frames that are not valid are still refused', async (t) => {
  const short = BYTES.subarray(0, 4);
  for (const [frames, code] of [
    [[frame(0, true, short)], 'WS_ERR_INVALID_OPCODE'],
    [[frame(2, false, short), frame(2, true, short)], 'WS_ERR_INVALID_OPCODE'],
    [[frame(3, true, BYTES)], 'WS_ERR_INVALID_OPCODE'],
    [[frame(2, true, BYTES, false)], 'WS_ERR_EXPECTED_MASK'],
    [[frame(9, true, BYTES)], 'WS_ERR_INVALID_CONTROL_PAYLOAD_LENGTH'],
    [[Buffer.of(0x82), Buffer.alloc(13, 0xff)], 'WS_ERR_UNSUPPORTED_DATA_PAYLOAD_LENGTH'],
  ] as const)
    t.is((await parse(Buffer.concat(frames))).error, code);
});
