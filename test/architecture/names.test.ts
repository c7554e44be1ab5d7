/** No two exported types have the same name, so that searching for a name finds one definition. */
import { readFile } from 'node:fs/promises';
import { join } from 'node:path';
import test from 'ava';
import { ROOT, sourcesBelow } from './sources.js';

const EXPORTED_TYPE = /^export (?:declare )?(?:abstract )?(?:class|interface|type|enum) (\w+)/gm;

test('no two files export a type of the same name', async (t) => {
  const places = new Map<string, string[]>();
  for (const folder of ['lib', 'scripts', 'test', 'bench', 'examples']) {
    for (const file of await sourcesBelow(folder)) {
      const text = await readFile(join(ROOT, file), 'utf8');
      for (const [, name] of text.matchAll(EXPORTED_TYPE)) places.set(name!, [...(places.get(name!) ?? []), file]);
    }
  }
  t.true(places.size > 300, 'the regular expression finds the types');
  t.deepEqual(
    [...places].filter(([, files]) => files.length > 1).map(([name, files]) => `${name}: ${files.join(', ')}`),
    [],
  );
});
