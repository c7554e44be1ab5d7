import test from 'ava';
import { FairQueue } from '../../../../lib/core/clients/session/fair-queue.js';

test('users that were served are forgotten, even if no round ever ends', (t) => {
  const queue = new FairQueue<string, never>();
  for (let i = 0; i < 2_000; i++) {
    queue.add(`session ${i}`, `user ${i}`, '');
    queue.take();
  }
  // a user that is still known would have to wait for the next round
  queue.add('returning', 'user 0', '');
  queue.add('new', 'stranger', '');
  t.is(queue.take()?.session, 'returning');
});

function takeAll(queue: FairQueue<string, never>, now: number): string[] {
  return Array.from({ length: queue.size }, () => queue.take(now)!.session);
}

test('sessions that have waited for long are served last, and the newest of them first', (t) => {
  const queue = new FairQueue<string, never>(100);
  for (const at of [0, 10, 20, 150, 160]) queue.add(`at ${at}`, '', '', at);
  t.deepEqual(takeAll(queue, 200), ['at 150', 'at 160', 'at 20', 'at 10', 'at 0']);
});

test('a late session that has left is not served, and one that is added again is served once', (t) => {
  const queue = new FairQueue<string, never>(100);
  for (const name of ['a', 'b', 'c', 'd', 'e']) queue.add(name, name, '', 0);
  t.is(queue.take(200)?.session, 'e');
  queue.delete('d');
  queue.delete('c');
  queue.add('c', 'c', '', 200);
  t.deepEqual(takeAll(queue, 200), ['c', 'b', 'a']);
  t.is(queue.take(200), undefined);
});
