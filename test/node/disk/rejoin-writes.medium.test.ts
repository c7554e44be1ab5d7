/** Nodes send a restarted one the last entries of each log without asking whether it has them. */
import test from 'ava';
import { makeDirectory } from '../../cli/backups.js';
import { post, startNode, until } from '../running.js';

const DATA = '.'.repeat(50_000);

test('a restarted node does not write again what it has', async (t) => {
  const first = await startNode(t);
  const options = { seeds: [first.url], data: await makeDirectory(t) };
  const second = await startNode(t, options);
  await until(() => first.core.cluster().nodes.filter(({ slots }) => slots > 0).length === 2, 'the join');
  const publishToAll = async (data: string): Promise<void> => {
    for (let i = 0; i < 20; i++) t.is((await post(first, '/v1/publish', { channel: `room:${i}`, data })).status, 200);
  };
  await publishToAll(DATA);
  await second.close();
  const restarted = await startNode(t, options);
  await until(() => first.core.cluster().nodes.filter(({ slots }) => slots > 0).length === 2, 'the rejoin');
  await publishToAll('');
  const metrics = await (await fetch(`${restarted.url}/metrics`)).text();
  const written = Number(/^halod_disk_written_bytes_total (\S+)/m.exec(metrics)![1]);
  t.true(written < DATA.length, `${written} bytes`);
});
