/** Tests the whole replay of a chat log with two real node processes. */
import { mkdtemp, rm, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import test from 'ava';
import { missedGoals } from '../../bench/harness/figures.js';
import { replay } from '../../bench/replay/replay.js';

test('every line of a log reaches every reader once and in order, even if it is in an unknown format', async (t) => {
  const folder = await mkdtemp(join(tmpdir(), 'halod-replay-'));
  t.teardown(() => rm(folder, { recursive: true }));
  const odd = [
    '=== ada has joined',
    '',
    '[07:54] <bo>',
    'unknown format',
    '\u0001\u2028"\\',
    '[07:55]  * ada waves',
    '💬'.repeat(100),
  ];
  const talk = Array.from(
    { length: 300 },
    (_, i) => `[08:${String(i % 60).padStart(2, '0')}] <nick${i % 7}> line ${i}`,
  );
  const paths = [join(folder, 'a.log'), join(folder, 'b.log')];
  await writeFile(paths[0]!, `${[...odd, ...talk].join('\n')}\n`);
  await writeFile(paths[1]!, talk.join('\r\n'));
  const figures = await replay(paths, { nodes: 2, readers: 2 }, () => {});
  t.deepEqual(missedGoals(figures), []);
  const figureOf = (name: string) => figures.find((figure) => figure.name === name)?.value;
  const lines = odd.length + 2 * talk.length;
  t.is(figureOf('lines'), lines);
  t.is(figureOf('delivered'), 2 * lines, 'to two readers');
});
