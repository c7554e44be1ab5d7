import test from 'ava';
import { AdminLog } from '../../../../lib/node/access/logs/admin-log.js';

test('requests for a backup share an entry only if they have the same id and address, within ten minutes', (t) => {
  let entries = 0;
  const log = new AdminLog(() => entries++);
  const isLogged = (id: string | undefined, remoteAddress: string, minute: number): boolean => {
    const before = entries;
    log.onBackup({ remoteAddress } as never, id, minute * 60_000);
    return entries > before;
  };
  t.true(isLogged('first', 'a', 0));
  t.true(isLogged('second', 'a', 0));
  t.true(isLogged('first', 'b', 0));
  t.false(isLogged('first', 'a', 9));
  t.true(isLogged('first', 'a', 10));
  t.deepEqual([isLogged(undefined, 'a', 10), isLogged(undefined, 'a', 10)], [true, true]);
  for (let i = 0; i <= 100; i++) isLogged(`${i}`, 'a', 10);
  t.deepEqual([isLogged('1', 'a', 10), isLogged('0', 'a', 10)], [false, true], 'only the oldest id is evicted');
});
