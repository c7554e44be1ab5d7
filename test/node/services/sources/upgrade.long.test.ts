/** The checkpoints of a source, as this release and the last one pass them to each other. */
import * as current from '../../../../lib/index.js';
import { testWithHistory } from '../../../compat/history.js';
import { LAST_RELEASE, loadRelease } from '../../../compat/releases.js';
import { startNode, until, untilSettled } from '../../running.js';
import { collect, List, numbers, onDisk, statusWhen, warningsOf } from './list.js';

const FAILED = '#failed:source:list';

testWithHistory('a peer of the last release takes over a checkpoint that dead letters have enlarged', async (t) => {
  const old = await loadRelease<typeof current>(LAST_RELEASE, 'index.js');
  const list = new List();
  const options = { port: 0, slots: 64, insecure: true, sources: [list.source()] };
  const first = await startNode(t, options);
  warningsOf(first);
  await first.publish('out', null, { end: true });
  const publish = first.core.publish.bind(first.core);
  let sent = 0;
  first.core.publish = (request, now) => void (request.channel === FAILED ? sent++ : publish(request, now));
  list.add(...numbers(0, 2_000));
  await until(() => sent === 2_000);

  const second = await old.createNode({ ...options, seeds: [first.url] });
  t.teardown(() => second.close({ drain: false }));
  await untilSettled([first, second]);
  await first.close();
  const letters = collect(second, FAILED) as { text: string }[];
  await until(() => letters.length >= 2_000);
  t.deepEqual(
    letters.map(({ text }) => Number(text)),
    numbers(0, 2_000),
  );
  t.like(await statusWhen(second, ({ lag }) => lag === 0), { skipped: 2_000 });
});

testWithHistory(
  'a large message in a checkpoint of the last release becomes a dead letter if it is refused',
  async (t) => {
    const old = await loadRelease<typeof current>(LAST_RELEASE, 'index.js');
    const list = new List();
    const options = onDisk(t, { port: 0, sources: [list.source()], messageSize: 500_000 });
    const first = await old.createNode(options);
    await first.publish('out', null, { end: true });
    let sent = 0;
    first.core.publish = () => void sent++;
    list.add('x'.repeat(400_000));
    await until(() => sent === 1);
    await first.close({ drain: false });

    list.failure = new Error('down');
    const second = await current.createNode(options);
    t.teardown(() => second.close({ drain: false }));
    warningsOf(second);
    const letters = collect(second, FAILED);
    await until(() => letters.length === 1);
    t.like(letters[0], { id: 'list:1', channel: 'out', truncated: false, text: list.entries[0] });
  },
);
