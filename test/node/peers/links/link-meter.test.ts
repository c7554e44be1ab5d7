import test from 'ava';
import { LinkMeter } from '../../../../lib/node/peers/links/link-meter.js';

function createMeter() {
  const link = { now: 0, bytesRead: 0, pings: 0 };
  const meter = new LinkMeter({ ping: () => void link.pings++, bytesRead: () => link.bytesRead, now: () => link.now });
  return { link, meter };
}

for (const [name, sent, readPerMs, isTooSlow] of [
  ['a link on which bytes only trickle in is too slow', 10_000, 8, true],
  ['a link is not too slow while its pong waits behind much data', 10_000, 1_000, false],
  ['a link is not too slow while its ping waits behind much data', 10_000_000, 0, false],
] as const) {
  test(name, (t) => {
    const { link, meter } = createMeter();
    meter.onSent(sent);
    const verdicts = [1_000, 2_000, 3_000, 4_000].map((now) => {
      Object.assign(link, { now, bytesRead: now * readPerMs });
      return meter.checkIsTooSlow();
    });
    t.deepEqual(verdicts, [false, false, false, isTooSlow]);
  });
}

test('a pong that waited unread during a stall does not count against the link', (t) => {
  const { link, meter } = createMeter();
  meter.ping();
  link.now = 9_000;
  t.false(meter.checkIsTooSlow());
  meter.onPong();
  t.false(meter.checkIsTooSlow());
});

test('a busy link is pinged twice a second', (t) => {
  const { link, meter } = createMeter();
  for (; link.now < 1_000; link.now++) {
    meter.onSent(100_000);
    meter.onPong();
  }
  t.is(link.pings, 2);
});
