/** The commands have the listed flags, and their `--json` has the listed fields. */
import test from 'ava';
import { commandLines, isAboutCommand } from './public/commands.js';
import { brokenLines, readList } from './public/list.js';

test('the commands still offer all that is listed', async (t) => {
  const found = await commandLines();
  t.deepEqual(brokenLines((await readList()).filter(isAboutCommand), found), []);
  const withJson = found.flatMap((line) => /^command halod (\S+) --json:/.exec(line)?.[1] ?? []);
  const answers = found.filter((line) => !/^json \S+ \.error/.test(line));
  const notCalled = withJson.filter((name) => !answers.some((line) => line.startsWith(`json ${name} `)));
  t.deepEqual(notCalled, [], 'public/commands.ts has to call every command successfully');
});
