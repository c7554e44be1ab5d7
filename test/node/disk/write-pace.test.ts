/** Which writes count as a disk that blocks its node, and when that disk has recovered. */
import test from 'ava';
import { WritePace } from '../../../lib/node/disk/write-pace.js';

function disk() {
  let [now, processorMs] = [0, 0];
  const writes = new WritePace(
    () => now,
    () => processorMs,
  );
  /** Returns the pace after each write. */
  const write = (durations: number[], { gapMs = 100, bytes = 100, processorShare = 0 } = {}) =>
    durations.map((ms) => {
      now += gapMs;
      writes.measure(bytes, () => {
        now += ms;
        processorMs += ms * processorShare;
      });
      return writes.pace;
    });
  const secondsToRecover = (): number => {
    let seconds = 0;
    for (; writes.pace !== 'quick' && seconds < 1_000; seconds++) write([0], { gapMs: 1_000 });
    return seconds;
  };
  /** Returns the pace after each second of these fsyncs. Every second includes two writes. */
  const sync = (seconds: number[], { isAwaited = true, bytes = 100, processorShare = 0, writeMs = 0 } = {}) =>
    seconds.flatMap((length) => {
      const report = writes.beginSync(bytes, () => isAwaited);
      return Array.from({ length }, (_, i) => {
        write([writeMs, writeMs], { gapMs: 500 - writeMs });
        processorMs += 1_000 * processorShare;
        report(i === length - 1 ? 'ended' : 'running');
        return writes.pace;
      });
    });
  return { write, sync, secondsToRecover };
}

const many = (ms: number): number[] => new Array(50).fill(ms);

test('two seconds of slow writes block a node, even with quick ones in between', (t) => {
  t.deepEqual(disk().write([800, 800, 800]), ['slow', 'slow', 'blocking']);
  t.is(disk().write([800, 1, 800, 1, 800]).at(-1), 'blocking');
  t.is(disk().write([800, 800, 800], { processorShare: Number.NaN }).at(-1), 'blocking');
});

for (const [name, durations, options] of [
  ['a suspension during one write', [1, 20_000, 1], {}],
  ['writes of 400 ms', many(400), {}],
  ['rare slow writes', many(800), { gapMs: 900 }],
  ['writes that wait for a processor', many(3_000), { processorShare: 0.99 }],
  ['the large records of an overload', many(1_000), { bytes: 8_000_000 }],
] as const)
  test(`a node is not blocked by ${name}`, (t) => {
    t.false(
      disk()
        .write([...durations], options)
        .includes('blocking'),
    );
  });

test('a disk that has only become a little faster has not recovered', (t) => {
  t.false(
    disk()
      .write([...many(800), ...many(300)])
      .includes('quick'),
  );
});

test('each relapse doubles the time to recover, until the disk has been well for a minute', (t) => {
  const { write, secondsToRecover } = disk();
  for (const seconds of [10, 20, 40, 80, 160, 320, 320]) {
    write(many(800));
    t.is(secondsToRecover(), seconds);
  }
  write([1], { gapMs: 60_000 });
  write(many(800));
  t.is(secondsToRecover(), 10);
});

test('fsyncs that commits wait for block a node before the second one has ended', (t) => {
  t.deepEqual(disk().sync([3, 2]), ['slow', 'slow', 'slow', 'blocking', 'blocking']);
});

for (const [name, seconds, options] of [
  ['one fsync that hangs', [40], {}],
  ['fsyncs that no commit waits for', many(6), { isAwaited: false }],
  ['fsyncs of much data', many(6), { bytes: 60_000_000 }],
  ['fsyncs that end while it computes', many(6), { processorShare: 0.99 }],
  ['fsyncs that end while it writes', many(1), { writeMs: 400 }],
] as const)
  test(`a node is not blocked by ${name}`, (t) => {
    const paces = disk().sync([...seconds], options);
    t.false(paces.includes('blocking'));
  });
