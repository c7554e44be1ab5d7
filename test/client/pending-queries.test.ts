import test from 'ava';
import { PendingQueries } from '../../lib/client/core/pending-queries.js';
import type { ConnectionId } from '../../lib/client/core/ports.js';

test('a query that is due for a retry waits for the next connection, without constantly waking the client', (t) => {
  const sentOn: ConnectionId[] = [];
  const queries = new PendingQueries({ send: (conn) => sentOn.push(conn) });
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
