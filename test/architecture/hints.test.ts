/** A node in an app has no flags. Its warnings and the errors of its start are translated, but errors for callers cross nodes. */
import { readFile } from 'node:fs/promises';
import { join } from 'node:path';
import test from 'ava';
import { optionNamesFor } from '../../lib/node/process/warnings.js';
import { ROOT, sourcesBelow } from './sources.js';

const COMMENTS = /\/\*[\s\S]*?\*\/|^\s*\/\/.*/gm;
const ANSWERS_CALLERS = /new HalodError\(|\brefusal\(|logEnd|HealthNote/;
const IS_TRANSLATED = /warn(?:ing)?\w*(?:\?\.)?(?:\(| =)|OptionError/i;

test('an error that names a flag also names the option of createNode', async (t) => {
  const lacking: string[] = [];
  for (const file of (
    await Promise.all(['lib/core', 'lib/node', 'lib/console'].map((part) => sourcesBelow(part)))
  ).flat()) {
    const code = (await readFile(join(ROOT, file), 'utf8')).replace(COMMENTS, '');
    for (const statement of ANSWERS_CALLERS.test(code) ? code.split(';\n') : []) {
      if (IS_TRANSLATED.test(statement) || statement.includes('the option ')) continue;
      const suffix = optionNamesFor(statement);
      if (!code.includes(suffix)) lacking.push(`${file} needs "${suffix}" for: ${statement.trim()}`);
    }
  }
  t.deepEqual(lacking, []);
});
