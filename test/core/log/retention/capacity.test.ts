/** If anything counted for more towards `--history-memory` than it did in a release, a full node would evict when it is upgraded. */
import test from 'ava';
import { KeyedCluster } from '../keyed-cluster.js';

test('a node keeps as many small channels as it always has', (t) => {
  const cluster = new KeyedCluster(1, { historyBytesPerNode: 100_000 });
  for (let i = 0; i < 300; i++) cluster.send(i, { channel: `room${i}`, explicitId: '', publisher: 'client', seq: 1 });
  const { entries, bytes, totalBytes } = cluster.live[0]!.core.channels.stats();
  t.true(entries >= 174, `${entries} messages`);
  t.true(bytes <= 100_000 && totalBytes > 100_000);
});
