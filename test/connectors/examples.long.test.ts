/** The source for NATS, and what operators see of a source. */
import { jetstream, jetstreamManager } from '@nats-io/jetstream';
import { connect } from '@nats-io/transport-node';
import { sourcesAt } from '../../bench/sources/faults.js';
import { QUEUES } from '../../bench/sources/queues.js';
import { ARE_INSTALLED, HOW_TO_INSTALL, startNats } from '../../bench/sources/servers.js';
import { until as eventually } from '../../bench/torture/harness/cluster.js';
import { jetStreamSource } from '../../examples/nats.js';
import { run } from '../cli/running.js';
import { launch, openPage } from '../console/chromium.js';
import { testsThatNeed } from '../needs.js';
import { startNode, until } from '../node/running.js';
import { CHROMIUM } from '../programs.js';
import { Reading, shareQueue, testWithServers } from './reading.js';

const postgres = shareQueue(QUEUES.postgres);
const testWithBrowser = testsThatNeed(ARE_INSTALLED && CHROMIUM, `install Chromium, and ${HOW_TO_INSTALL}`);

testWithBrowser('halod status and the console show the state and the error of a source', async (t) => {
  const reading = await Reading.start(t, { name: 'mail', url: postgres().url, table: 'missing', channel: 'mail' });
  const { node } = await reading.statusWhen(({ state }) => state === 'retrying');
  const { stdout } = await run(['status', '--node', reading.url]);
  t.regex(stdout, new RegExp(`^mail +${node} +retrying +\\? +0 +relation "missing" does not exist$`, 'm'));
  t.like(JSON.parse((await run(['status', '--node', reading.url, '--json'])).stdout).sources, [{ name: 'mail', node }]);
  const browser = await launch();
  t.teardown(() => browser.close());
  const { page, errors } = await openPage(browser, `${reading.url}/console`);
  await page.locator('#health', { hasText: 'The source mail is not read relation "missing"' }).waitFor();
  await postgres().create('missing');
  await page.getByRole('link', { name: 'Sources' }).click();
  await page.locator('#sources tr', { hasText: `mailrunning${node}00` }).waitFor();
  t.deepEqual(errors, []);
});

testWithServers('the source for NATS JetStream continues after its server has restarted', async (t) => {
  const server = await startNats();
  t.teardown(() => server.close());
  const servers = `127.0.0.1:${server.port}`;
  const write = async (...numbers: number[]): Promise<void> => {
    const connection = await connect({ servers });
    await (await jetstreamManager(connection)).streams.add({ name: 'orders', subjects: ['orders.*'] });
    for (const n of numbers) await jetstream(connection).publish('orders.ann', String(n));
    await connection.close();
  };
  await write(1, 2);
  const node = await startNode(t, { sources: [jetStreamSource(servers, 'orders', '{subject}')] });
  node.on('warning', (text) => t.log(text));
  const received: unknown[] = [];
  node.subscribe('orders.ann', { after: 'start' }).on('message', ({ data }) => received.push(data));
  await until(() => received.length === 2);
  await server.kill();
  await eventually('the failure', 20_000, async () => (await sourcesAt(node.url))[0]!.state === 'retrying');
  await server.start();
  await write(3);
  await until(() => received.length === 3);
  t.deepEqual(received, [1, 2, 3]);
});
