/** The README and the page on frameworks show the code that test/examples/frameworks.long.test.ts runs. */
import { readFile } from 'node:fs/promises';
import { join } from 'node:path';
import test from 'ava';
import { ROOT } from '../architecture/sources.js';

for (const path of ['README.md', 'docs/frameworks.md'])
  test(`each block of code for a framework in ${path} is a file of its example`, async (t) => {
    const page = await readFile(join(ROOT, path), 'utf8');
    for (const section of page.split(/^## /m)) {
      // test/surroundings/frameworks.long.test.ts takes these files from the page
      if (section.startsWith('Other frameworks\n')) continue;
      const folder = /examples\/frameworks\/\w+/.exec(section)?.[0];
      for (const [, file, code] of section.matchAll(/^```\w+\n\/\/ (\S+)\n(.*?)^```/gms))
        t.is(code, await readFile(join(ROOT, folder!, file!), 'utf8'));
    }
  });
