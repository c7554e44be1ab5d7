import test from 'ava';
import { PublishWindows, STUCK_AFTER_MS } from '../../../../lib/core/delivery/routing/publish-windows.js';
import { SendWindow, WINDOW_BYTES_MIN } from '../../../../lib/core/runtime/send-window.js';
import type { NodeId } from '../../../../lib/wire/ids.js';

const [A, B] = ['a', 'b'] as NodeId[];

test('a window follows the rate of acknowledgements, within its bounds', (t) => {
  const window = new SendWindow(8_000_000);
  let now = 0;
  const sizeAt = (bytesPerMs: number): number => {
    for (let i = 0; i < 1_000; i++) window.onAcknowledged(bytesPerMs, ++now);
    return window.bytes;
  };
  t.deepEqual([100_000, 20_000, 100].map(sizeAt), [8_000_000, 2_000_000, WINDOW_BYTES_MIN]);
});

test('a few large messages fill the window of an owner, and so do many empty ones', (t) => {
  const countOf = (bytes: number): number => {
    const windows = new PublishWindows();
    let count = 0;
    for (; count < 10_000 && windows.hasRoom(0); count++) windows.add(A, bytes, 0);
    return count;
  };
  t.deepEqual([65_536, 0].map(countOf), [16, 4_096]);
});

test('an owner that answers slowly keeps publishers waiting until it has caught up', (t) => {
  const windows = new PublishWindows();
  const loads = [0, 1, 2].map(() => windows.add(A, WINDOW_BYTES_MIN, 0));
  for (const [i, load] of loads.entries()) {
    const now = (i + 1) * (STUCK_AFTER_MS - 1);
    t.false(windows.hasRoom(now));
    windows.onAnswered(load, WINDOW_BYTES_MIN, 0, now);
  }
  t.true(windows.hasRoom(3 * STUCK_AFTER_MS));
});

test('an owner that does not answer holds up the others only once, and counts again when it is back', (t) => {
  const windows = new PublishWindows();
  const stuck = windows.add(A, WINDOW_BYTES_MIN, 0);
  let now = STUCK_AFTER_MS;
  t.true(windows.hasRoom(now));
  windows.add(A, WINDOW_BYTES_MIN, now);
  windows.add(B, 1, now);
  t.true(windows.hasRoom(now));

  windows.onAnswered(stuck, WINDOW_BYTES_MIN, 0, ++now);
  windows.add(A, WINDOW_BYTES_MIN, ++now);
  t.false(windows.hasRoom(now));
});
