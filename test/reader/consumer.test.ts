/** The worker behind `consume`, with a scripted link. */
import { AsyncLocalStorage } from 'node:async_hooks';
import { once } from 'node:events';
import { setImmediate } from 'node:timers/promises';
import test from 'ava';
import { plainError } from '../../lib/base/error-meanings.js';
import { Consumer } from '../../lib/reader/consumer.js';
import type { GroupLink } from '../../lib/reader/group-link.js';

test('a batch that is on its way when close aborts the poll is returned to the group', async (t) => {
  const ids = new Set<string>();
  const acknowledgements: unknown[] = [];
  const message = { id: 'job', channel: 'a', data: 1, position: '', time: 0 };
  const link: GroupLink = {
    handlerScope: new AsyncLocalStorage<object>(),
    put: async () => ({ name: 'work', match: 'a', lease: 30, whenFull: 'drop', node: 'n' }),
    async next({ id }, signal) {
      if (ids.has(id)) return { messages: [message], attempts: [1], receipt: 'r.1', lease: 8 };
      ids.add(id);
      await once(signal, 'abort');
      throw plainError('unavailable');
    },
    renew: async () => {},
    ack: async (request) => acknowledgements.push(request),
  };
  const worker = new Consumer('work', link, { match: 'a' }, () => t.fail('the job began'), {}, new Set());
  await setImmediate();
  await worker.close();
  t.deepEqual(acknowledgements, [{ receipt: 'r.1', done: [], failed: [] }]);
});
