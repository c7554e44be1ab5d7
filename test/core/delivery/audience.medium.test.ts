import test from 'ava';
import * as fc from 'fast-check';
import { Audience } from '../../../lib/core/delivery/audience.js';
import { Slices } from '../../../lib/core/runtime/slices.js';

interface Reader {
  readonly got: number[];
  readonly expected: number[];
}

function createRoom(size: number) {
  const slices = new Slices(() => undefined);
  const fanOut = { slices, waitingBytes: 0 };
  const audience = new Audience<Reader>(fanOut);
  const readers: Reader[] = [];
  const counts = { sent: 0, delivered: 0 };
  const add = (): void => {
    readers.push({ got: [], expected: [] });
    audience.add(readers.at(-1)!, true);
  };
  const send = (bytes = 100): void => {
    const number = counts.sent++;
    for (const { expected } of readers) expected.push(number);
    audience.send(({ got }) => {
      got.push(number);
      counts.delivered++;
    }, bytes);
  };
  for (let i = 0; i < size; i++) add();
  return { slices, fanOut, audience, readers, counts, add, send };
}

const hasAll = ({ got, expected }: Reader): boolean => got.join() === expected.join();

for (const size of [500, 5_000]) {
  test(`300 messages to ${size} readers make no turn longer than for a small room`, (t) => {
    const { slices, readers, counts, send } = createRoom(size);
    for (let i = 0; i < 300; i++) send();
    t.is(counts.delivered, 64 * 300);
    for (let turns = 0; turns < size && slices.hasWork; turns++) {
      const before = counts.delivered;
      slices.run(0);
      t.true(counts.delivered - before <= 2 * 64 * 128);
    }
    t.true(readers.every(hasAll));
  });
}

test('if messages come faster than slices deliver them, the sender does the work, and little waits', (t) => {
  for (const bytes of [100, 100_000]) {
    const { fanOut, send } = createRoom(1_000);
    let most = 0;
    for (let i = 0; i < 4_000; i++) {
      send(bytes);
      most = Math.max(most, fanOut.waitingBytes);
    }
    t.true(most < 3 * 1024 * 1024, `${most} bytes waited`);
  }
});

test('each reader gets exactly the messages sent after it was added, while others join, leave or are served early', async (t) => {
  const step = fc.tuple(fc.constantFrom('add', 'delete', 'early', 'send', 'turn'), fc.nat(400));
  const property = fc.property(fc.nat(300), fc.array(step, { maxLength: 30, size: 'max' }), (size, steps) => {
    const { slices, fanOut, audience, readers, add, send } = createRoom(size);
    const gone = new Map<Reader, number>();
    for (const [does, n] of steps) {
      const reader = readers[n % readers.length];
      if (does === 'add') for (let i = 0; i < n % 100; i++) add();
      else if (does === 'send') for (let i = 0; i < n; i++) send(10 * n);
      else if (does === 'turn') slices.run(0);
      else if (does === 'early' && reader !== undefined) {
        audience.deliverWaiting(reader);
        if (!hasAll(reader)) return false;
      } else {
        for (const leaver of readers.splice(n % readers.length, n % 50)) {
          audience.delete(leaver);
          gone.set(leaver, leaver.got.length);
        }
      }
    }
    slices.stop();
    const goneGotNoMore = [...gone].every(([{ got }, count]) => got.length === count);
    return readers.every(hasAll) && goneGotNoMore && audience.size === readers.length && fanOut.waitingBytes === 0;
  });
  await t.notThrowsAsync(fc.assert(property, { seed: 1, numRuns: 40 }));
});
