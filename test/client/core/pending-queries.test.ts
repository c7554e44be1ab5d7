import test from 'ava';
import { PendingQueries } from '../../../lib/client/core/pending-queries.js';
import type { ConnectionId } from '../../../lib/client/core/ports.js';

test('a query that is due for a retry waits for the next connection, without constantly waking the client', (t) => {
  const sentOn: ConnectionId[] = [];
  const queries = new PendingQueries({ send: (conn) => sentOn.push(conn), onProblem: () => t.fail() });
  const [first, second] = [1, 2] as ConnectionId[];
  const ref = 7;
  queries.send({ type: 'presence', ref, channel: 'room' }, () => t.fail('called before any answer'), first!, 0);
  queries.onError(ref, { code: 'overloaded', message: 'busy', retry: true }, 100);
  const retryAt = queries.nextWakeAt();
  queries.tick(null, retryAt);
  t.true(queries.nextWakeAt() > retryAt);
  queries.resend(second!);
  t.deepEqual(sentOn, [first, second]);
});

test("a node's timeout is reported once for a pattern, but not for a query whose caller will get it", (t) => {
  const problems: string[] = [];
  const queries = new PendingQueries({ send: () => {}, onProblem: ({ message }) => problems.push(message) });
  const page = { type: 'history', ref: 1, channel: '', match: 'room:*' } as const;
  queries.send(page, () => {}, 1, 0);
  queries.send({ type: 'history', ref: 2, channel: 'room:1' }, () => t.fail('it is retried'), 1, 0);
  queries.onError(1, { code: 'draining', message: 'a move', retry: true }, 100);
  queries.onError(2, { code: 'timeout', message: 'the channel', retry: true }, 7_000);
  for (const message of ['first', 'second']) queries.onError(1, { code: 'timeout', message, retry: true }, 7_000);
  queries.onAnswer({ type: 'history', ref: 1, messages: [], position: '1~', gap: false });
  queries.send({ ...page, ref: 3 }, () => {}, 1, 8_000);
  queries.onError(3, { code: 'timeout', message: 'after a page', retry: true }, 15_000);
  t.deepEqual(problems, ['first', 'after a page']);
});
