/** The step of the build that moves each chunk of the bundle into a function. */
import { readFile } from 'node:fs/promises';
import { join } from 'node:path';
import test from 'ava';
import { inFunctionScope } from '../../scripts/function-scope.js';
import { ROOT, sourcesBelow } from '../architecture/sources.js';

test('a module keeps its exports, also renamed and imported ones', async (t) => {
  const text = [
    'import { posix as paths } from "node:path";',
    'var name = paths.basename("a/b");',
    'export {\n  name,\n  name as alias,\n  paths\n};\n',
  ].join('\n');
  const { name, alias, paths } = await import(`data:text/javascript,${encodeURIComponent(inFunctionScope(text, 1))}`);
  t.deepEqual([name, alias, paths.sep], ['b', 'b', '/']);
});

test('the build fails instead of cutting a statement out of a string, or moving an await into the function', (t) => {
  t.throws(() => inFunctionScope('var help = `\nexport { a };\n`;\nexport { help };\n', 0));
  t.throws(() => inFunctionScope('var a = await 1;\nexport { a };\n', 0));
  t.throws(() => inFunctionScope('var help = `\nimport "halod";\n`;\nexport { help };\n', 0));
});

test('no module exports a variable, because other chunks would not see it change', async (t) => {
  for (const path of await sourcesBelow('lib'))
    t.notRegex(await readFile(join(ROOT, path), 'utf8'), /^export (?:let|var) /m, path);
});
