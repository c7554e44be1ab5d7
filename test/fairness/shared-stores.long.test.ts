/** Every store and queue that users can fill has a row here. In each, `eve` tries to take all of it. */
import test from 'ava';
import { ROWS_OF_CHANNELS } from './rows-of-channels.js';
import { ROWS_OF_NODE } from './rows-of-node.js';
import { ROWS_OF_QUEUES } from './rows-of-queues.js';

// serial, because some rows replace `fetch` or lower a limit
for (const [store, fill] of [...ROWS_OF_CHANNELS, ...ROWS_OF_QUEUES, ...ROWS_OF_NODE]) {
  test.serial(`the heavy user loses, and another user and the app are served: ${store}`, async (t) => {
    t.deepEqual(await fill(t), { eve: false, bob: true, app: true });
  });
}
