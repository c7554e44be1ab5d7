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
