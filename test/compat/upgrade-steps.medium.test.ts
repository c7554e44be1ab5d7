/** Whatever breaks a program for the last release has its step in the changelog. */
import { readFile } from 'node:fs/promises';
import { join } from 'node:path';
import test from 'ava';
import { ROOT } from '../architecture/sources.js';
import { testWithHistory } from './history.js';
import { linesOf, readList } from './public/list.js';
import { readReleased } from './released-manual.js';
import { LAST_RELEASE } from './releases.js';
import { UPGRADE_STEPS } from './upgrade-steps.js';

test("each upgrade step is in the changelog's entry for the next release", async (t) => {
  const changelog = await readFile(join(ROOT, 'CHANGELOG.md'), 'utf8');
  const [entry, ofLastRelease] = changelog.split(`\n## ${LAST_RELEASE.version}\n`);
  t.truthy(ofLastRelease);
  for (const { title } of UPGRADE_STEPS) t.true(entry!.includes(`**${title}**`), title);
});

testWithHistory('only an upgrade step removes a line from the list of what is public', async (t) => {
  const listed = new Set(await readList());
  const removed = linesOf(await readReleased('test/compat/public.txt')).filter((line) => !listed.has(line));
  const beginnings = UPGRADE_STEPS.flatMap(({ removes = [] }) => removes);
  const withoutStep = removed.filter((line) => !beginnings.some((beginning) => line.startsWith(beginning)));
  const unused = beginnings.filter((beginning) => !removed.some((line) => line.startsWith(beginning)));
  t.deepEqual({ withoutStep, unused }, { withoutStep: [], unused: [] });
});

testWithHistory('a step edits the released page, and fails if its text is not there', async (t) => {
  const stepWith = (before: string) => [{ title: 'Step', edits: [{ page: 'README.md', before, after: '# $&' }] }];
  t.regex(await readReleased('README.md', stepWith('# halod\n')), /^# \$&/);
  await t.throwsAsync(readReleased('README.md', stepWith('no such text')), { message: /"Step" edits a text/ });
  for (const { page } of UPGRADE_STEPS.flatMap(({ edits = [] }) => edits)) await readReleased(page);
});
