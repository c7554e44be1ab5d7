/** A new process waits for the one that it replaces, as in a reload by PM2. */
import test from 'ava';
import { completeOptions } from '../../../lib/config/complete.js';
import { waitForPredecessor } from '../../../lib/node/lifecycle/predecessor.js';
import { LASTING_TIMEOUT_MS, startNode, until } from '../running.js';

test('a wait for another process that lasts is reported as long, once and with its cause', async (t) => {
  const other = await startNode(t);
  const adminPort = Number(new URL(other.url).port);
  const reports: string[] = [];
  const waiting = waitForPredecessor(completeOptions({ adminPort }), {
    isClosed: () => false,
    onWait: () => reports.push('wait'),
    onLongWait: (awaited) => reports.push(awaited),
  });
  await until(() => reports.length > 1, 'the long wait', LASTING_TIMEOUT_MS);
  await other.close();
  await waiting;
  t.deepEqual(reports, ['wait', `another process to release port ${adminPort}`]);
});
