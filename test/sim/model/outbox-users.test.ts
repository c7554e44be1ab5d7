import test from 'ava';
import { SeededRandom } from '../world-random.js';
import type { WriteAnswer } from './callers.js';
import { UserHistory } from './history.js';
import { OutboxUsers } from './outbox-users.js';

test('an acknowledgement from before a rollback does not count again when the other tab reads it', (t) => {
  const history = new UserHistory();
  const callbacks: ((answer: WriteAnswer) => void)[] = [];
  const users = new OutboxUsers(
    {
      now: () => 1_000,
      after: () => undefined,
      channels: () => ['room'],
      open: () => ({ write: (_, done) => void callbacks.push(done), close: () => undefined }),
    },
    history,
    new SeededRandom(1, 1),
  );
  while (callbacks.length === 0) users.act();
  const write = history.writes[0]!;
  users.setItem('key', JSON.stringify({ message: write.text }));
  users.setItem('key', JSON.stringify({ outcome: { id: 'a' } }));
  t.is(write.outcome, 'stored');

  history.addRollback({ to: 'journals', lostFrom: 0, at: 2_000 });
  callbacks[0]!({ id: 'a' });
  t.is(write.outcome, 'unknown');
});

test('a waiting message is resumed only when its user had no page left', (t) => {
  const history = new UserHistory();
  let now = 1_000;
  const users = new OutboxUsers(
    {
      now: () => now,
      after: () => undefined,
      channels: () => ['room'],
      open: () => ({ write: () => undefined, close: () => undefined }),
    },
    history,
    new SeededRandom(1, 1),
  );
  while (history.writes.length === 0) users.act();
  const write = history.writes[0]!;
  users.setItem('key', JSON.stringify({ message: write.text }));
  users.end();

  now = 30_000;
  users.calmDown();
  now = 40_000;
  users.calmDown();
  t.deepEqual(write.resumedAt, [30_000]);
});
