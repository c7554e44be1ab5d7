import test from 'ava';
import { WaitingLine } from '../../../../lib/core/clients/session/waiting-line.js';

const ANYONE = { source: '', isUrgent: false };

test('a health check is served before a crowd, and before the rest of what a proxy has sent', (t) => {
  const line = new WaitingLine<string>();
  for (let i = 0; i < 100; i++) line.add(`user ${i}`, { source: `203.0.113.${i}`, isUrgent: false }, 0);
  for (let i = 0; i < 100; i++) line.add(`proxied ${i}`, { source: '10.0.0.1', isUrgent: true }, 0);
  line.add('health check', { source: '10.0.0.2', isUrgent: true }, 0);
  t.deepEqual([line.take(0), line.take(0)], ['proxied 0', 'health check']);
});

test('urgent waiters that never stop coming leave the others two turns a second', (t) => {
  const line = new WaitingLine<string>();
  for (let i = 0; i < 100; i++) line.add(`new ${i}`, ANYONE, 0);
  const served = Array.from({ length: 200 }, (_, i) => {
    line.add(`poll ${i}`, { source: '', isUrgent: true }, 10 * (i + 1));
    return line.take(10 * (i + 1))!;
  });
  t.is(served.filter((name) => name.startsWith('new')).length, 4);
});

test('patient waiters keep their order however long they wait, and take turns with the others', (t) => {
  const line = new WaitingLine<string>();
  for (const i of [1, 2, 3]) {
    line.add(`request ${i}`, { ...ANYONE, isPatient: true }, 1_000 * i);
    line.add(`socket ${i}`, ANYONE, 1_000 * i);
  }
  const served = Array.from({ length: 6 }, () => line.take(10_000));
  t.deepEqual(served, ['request 1', 'socket 3', 'request 2', 'socket 2', 'request 3', 'socket 1']);
});

test('the rate counts only the time in which clients wait, and one pause does not lower it', (t) => {
  const line = new WaitingLine<number>();
  t.is(line.perSecond, Number.POSITIVE_INFINITY);
  for (let i = 0; i < 128; i++) {
    const now = i * 60_000;
    line.add(i, ANYONE, now);
    line.take(now);
    line.onServed(now + (i === 100 ? 30_000 : 2));
  }
  t.is(line.perSecond, 500);
});

test('the rate falls at once if a crowd is served more slowly', (t) => {
  const line = new WaitingLine<number>();
  for (let i = 0; i < 200; i++) line.add(i, ANYONE, 0);
  for (let [i, now] = [0, 0]; i < 128; i++) {
    line.take(now);
    now += i < 64 ? 1 : 20;
    line.onServed(now);
  }
  t.is(line.perSecond, 50);
});

test('a line is crowded only if many clients keep it occupied, and stays so through a lull', (t) => {
  const line = new WaitingLine<number>();
  line.add(-1, ANYONE, 0);
  t.false(line.isCrowded(5_000), 'one client during a stall');
  line.take(5_000);
  for (let i = 0; i < 100; i++) line.add(i, ANYONE, 6_000);
  t.false(line.isCrowded(6_100), 'a burst that may pass at once');
  while (line.size > 0) line.take(7_000);
  t.true(line.isCrowded(12_000));
  t.false(line.isCrowded(17_000));
});
