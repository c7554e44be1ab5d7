/** Links read most messages without the parser of ws. Whatever arrives, and in whichever pieces, the result is that of ws alone. */
import { Duplex } from 'node:stream';
import { setImmediate as nextTurn } from 'node:timers/promises';
import test from 'ava';
import * as fc from 'fast-check';
import { WebSocket } from 'ws';
import { binaryHead } from '../../../../lib/node/process/net/frame-head.js';
import { readWholeMessages } from '../../../../lib/node/process/net/ws-internals.js';

const FIRST_BYTES = { binary: 0x82, text: 0x81, first: 0x02, last: 0x80, ping: 0x89, close: 0x88, reserved: 0xc2 };

/** The payload consists of bytes that look like heads of frames. */
function frameOf(firstByte: number, length: number, mask: string) {
  const head = binaryHead(length, mask !== 'none');
  head[0] = firstByte;
  if (mask === 'other') head[head.length - 1] = 1;
  const payload = Buffer.alloc(
    length,
    firstByte === FIRST_BYTES.text ? 'a' : Buffer.of(0x82, 0x80, 0, 0, 0, 0, 0x82, 0),
  );
  return Buffer.concat([head, payload]);
}

async function receive(chunks: Buffer[], isServer: boolean, isFast: boolean) {
  const socket = new Duplex({ read: () => undefined, write: (_chunk, _encoding, done) => done() });
  const ws = Object.assign(new WebSocket(null as never, undefined, {}), { _isServer: isServer });
  (ws as unknown as { setSocket(...args: unknown[]): void }).setSocket(socket, Buffer.alloc(0), {
    allowSynchronousEvents: true,
    maxPayload: 1_000_000,
  });
  const events: string[] = [];
  let fastCount = 0;
  ws.on('message', (data, isBinary) => events.push(`${isBinary} ${data.toString('hex')}`));
  ws.on('ping', () => events.push('ping')).on('error', ({ message }) => events.push(message));
  if (isFast) {
    readWholeMessages(ws, isServer, (payload) => {
      fastCount++;
      events.push(`true ${payload.toString('hex')}`);
    });
  }
  for (const chunk of chunks) {
    // ws removes masks in place
    socket.push(Buffer.from(chunk));
    await nextTurn();
  }
  ws.terminate();
  return { events, fastCount };
}

for (const isServer of [true, false]) {
  test(`a ${isServer ? 'listener' : 'dialer'} gets the same messages and errors as from ws`, async (t) => {
    const mostly = <T>(usual: T, ...others: T[]) =>
      fc.oneof({ weight: 5, arbitrary: fc.constant(usual) }, { weight: 1, arbitrary: fc.constantFrom(...others) });
    const frame = fc
      .tuple(
        mostly(FIRST_BYTES.binary, ...Object.values(FIRST_BYTES)),
        fc.constantFrom(0, 1, 20, 125, 126, 300, 65_535, 65_536),
        isServer ? mostly('zeros', 'other', 'none') : mostly('none', 'none', 'zeros'),
      )
      .map((parts) => frameOf(...parts));
    // with each frame comes the offset at which a new chunk starts, or null if the current chunk continues
    const frames = fc.array(fc.tuple(frame, fc.oneof(fc.constant(null), fc.constant(0), fc.nat(30))), {
      minLength: 2,
      maxLength: 8,
    });
    let fastCount = 0;
    await fc.assert(
      fc.asyncProperty(frames, async (all) => {
        const chunks: Buffer[] = [Buffer.alloc(0)];
        for (const [bytes, cutAt] of all) {
          chunks.push(Buffer.concat([chunks.pop()!, bytes.subarray(0, cutAt ?? bytes.length)]));
          if (cutAt !== null) chunks.push(bytes.subarray(cutAt));
        }
        const fast = await receive(chunks, isServer, true);
        t.deepEqual(fast.events, (await receive(chunks, isServer, false)).events);
        fastCount += fast.fastCount;
      }),
      { seed: 1, numRuns: 500 },
    );
    t.true(fastCount > 50, `only ${fastCount} messages took the fast path`);
  });
}
