import test from 'ava';
import { checkPm2 } from '../../../../lib/node/lifecycle/shutdown/pm2.js';

const CLUSTER_MODE = { pm_id: '0', exec_mode: 'cluster_mode' };

test("in PM2's cluster mode, a node without a directory needs a reload that waits for it", (t) => {
  for (const settings of [{}, { wait_ready: 'true' }, { wait_ready: 'false', listen_timeout: '120000' }]) {
    t.throws(() => checkPm2({ data: '' }, { ...CLUSTER_MODE, ...settings }), { message: /wait_ready: true/ });
    t.notThrows(() => checkPm2({ data: 'data' }, { ...CLUSTER_MODE, ...settings }));
  }
  t.notThrows(() => checkPm2({ data: '' }, { ...CLUSTER_MODE, wait_ready: 'true', listen_timeout: '120000' }));
  t.notThrows(() => checkPm2({ data: '' }, { pm_id: '0', exec_mode: 'fork_mode' }));
});
