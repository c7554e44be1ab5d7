/** Small parts of a node: pings, the expiry of tokens, random numbers, log and scheduler. */

import test from 'ava';
import { escapeControls } from '../../../lib/base/control-characters.js';
import { TIMEOUTS } from '../../../lib/base/timeouts.js';
import { ALL_GRANTS } from '../../../lib/core/delivery/grants.js';
import { Slices } from '../../../lib/core/runtime/slices.js';
import { TokenExpiry } from '../../../lib/node/access/auth/token-expiry.js';
import { Pinger } from '../../../lib/node/entrances/connections/pinger.js';
import { createLog } from '../../../lib/node/process/log.js';
import { CryptoRandom } from '../../../lib/node/process/random.js';
import { Scheduler } from '../../../lib/node/process/scheduler.js';

const TICKS_PER_ROUND = TIMEOUTS.clientPingMs / 1_000;

class FakeConnection {
  alive = true;
  pingBucket = 0;
  pings = 0;
  timeouts = 0;
  readonly answersPings: boolean;

  constructor(answersPings: boolean) {
    this.answersPings = answersPings;
  }

  ping(): void {
    this.pings++;
    if (this.answersPings) this.alive = true;
  }

  onPingTimeout(): void {
    this.timeouts++;
  }

  shutDown(): void {}

  terminate(): void {}
}

test('every connection is pinged once a round, and those that do not answer time out', (t) => {
  const pinger = new Pinger(() => new Slices(() => {}));
  t.teardown(() => pinger.stop());
  const connections = Array.from({ length: 100 }, (_, i) => new FakeConnection(i % 2 === 0));
  for (const connection of connections) pinger.add(connection);
  for (let i = 0; i < TICKS_PER_ROUND; i++) pinger.tick();
  t.true(connections.every((each) => each.pings === 1));
  for (let i = 0; i < TICKS_PER_ROUND; i++) pinger.tick();
  t.true(connections.every((each) => each.timeouts > 0 !== each.answersPings));
  for (const connection of connections) pinger.delete(connection);
  pinger.tick();
  // deleted connections are not pinged a third time
  t.true(connections.every((each) => each.pings <= 2));
});

test('if thousands of clients fall silent or lose their tokens at once, a turn handles only a few', (t) => {
  const slices = new Slices(() => {});
  const [pinger, expiry] = [new Pinger(() => slices), new TokenExpiry(() => slices)];
  t.teardown(() => [pinger.stop(), expiry.stop()]);
  const connections = Array.from({ length: 5_000 }, () => new FakeConnection(false));
  let warnings = 0;
  for (const connection of connections) {
    pinger.add(connection);
    expiry.add({ onTokenExpiry: () => void warnings++ }, { grants: { ...ALL_GRANTS, expiresAt: 0 }, keyId: '' });
  }
  const handled = () => warnings + connections.filter(({ timeouts }) => timeouts > 0).length;
  for (let ticks = 0; ticks < TICKS_PER_ROUND && handled() === 0; ticks++) pinger.tick();
  expiry.tick(6_000);
  for (let turns = 0, before = 0; turns < 1_000 && slices.hasWork; turns++) {
    t.true(handled() - before <= 100);
    before = handled();
    slices.run(0);
  }
  t.is(handled(), 5_000 + 5_000 / TICKS_PER_ROUND);
});

test('an expired token causes one warning, and closes the connection unless the client sends a new one', (t) => {
  const expiry = new TokenExpiry(() => new Slices(() => {}));
  t.teardown(() => expiry.stop());
  const calls: string[] = [];
  const named = (name: string) => ({
    onTokenExpiry: (isWarning: boolean) => void calls.push(`${name} ${isWarning ? 'warned' : 'closed'}`),
  });
  const [late, renewed] = [named('late'), named('renewed')];
  const tokenUntil = (expiresAt: number, keyId = '') => ({ grants: { ...ALL_GRANTS, expiresAt }, keyId });
  expiry.add(late, tokenUntil(1_000));
  expiry.add(renewed, tokenUntil(1_000));
  expiry.add(named('never expires'), tokenUntil(Number.POSITIVE_INFINITY));
  expiry.tick(5_999);
  t.deepEqual(calls, [], 'clocks may differ by some seconds');
  expiry.tick(6_000);
  t.deepEqual(calls, ['late warned', 'renewed warned']);
  expiry.add(renewed, tokenUntil(100_000));
  // 15 s after the warning
  expiry.tick(20_999);
  expiry.tick(21_000);
  expiry.tick(22_000);
  t.deepEqual(calls, ['late warned', 'renewed warned', 'late closed']);
  expiry.add(named('other key'), tokenUntil(100_000, 'other'));
  expiry.add(named('removed key'), tokenUntil(100_000, 'removed'));
  expiry.keysRemoved(new Set(['removed']));
  expiry.tick(23_000);
  t.is(calls.at(-1), 'removed key warned');
});

test('random numbers are uniform and in range, and names never repeat', (t) => {
  const random = new CryptoRandom();
  const names = new Set<string>();
  const counts = new Array<number>(10).fill(0);
  for (let i = 0; i < 10_000; i++) {
    const x = random.next();
    t.true(x >= 0 && x < 1);
    counts[random.below(10)]!++;
    names.add(random.name(6));
  }
  t.is(names.size, 10_000);
  // six bytes in base64
  t.regex(random.name(6), /^[A-Za-z0-9_-]{8}$/);
  // about 1,000 each, with a standard deviation of 30: eight times that practically never happens
  t.true(Math.min(...counts) > 760 && Math.max(...counts) < 1_240);
});

test('control characters are escaped in the log, so that a client cannot control a terminal', (t) => {
  t.is(escapeControls('a\u001b[2Jb\nc\u009b'), 'a\\u001b[2Jb\\u000ac\\u009b');
});

test('alarms and internal errors are logged by default, on one line each and at a limited rate', (t) => {
  const lines: string[] = [];
  const log = createLog('node', (text) => lines.push(text));
  log('links', 'not logged by default');
  log('alarm', 'quarantined');
  log('error', 'Error: x\n    at y');
  t.deepEqual(lines.splice(0), ['ALARM: quarantined', 'internal error: Error: x\\u000a    at y']);
  for (let i = 0; i < 1_000; i++) log('alarm', 'again');
  t.true(lines.length < 1_000);
});

test('a stall of more than 30 s is reported once, afterwards', (t) => {
  let now = 0;
  const stalls: number[] = [];
  const scheduler = new Scheduler(
    // the core never sets its timer
    () => Number.POSITIVE_INFINITY,
    () => {},
    (stalledMs) => stalls.push(stalledMs),
    () => now,
  );
  t.teardown(() => scheduler.stop());
  t.false(scheduler.checkStall(), 'it has not started yet');
  scheduler.start();
  // no timer fires here, so the pause began at the start
  now = 20_000;
  t.false(scheduler.checkStall(), 'a shorter pause is ignored');
  now = 45_000;
  t.true(scheduler.checkStall());
  t.false(scheduler.checkStall(), 'only once');
  t.deepEqual(stalls, [44_000], 'minus the 1 s between two checks');
});
