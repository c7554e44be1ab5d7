/** The manual agrees with the code, and its links lead somewhere. */
import { existsSync } from 'node:fs';
import { join, posix } from 'node:path';
import test from 'ava';
import { OPTIONS } from '../../lib/config/options.js';
import { TIMINGS } from '../../lib/core/membership/options.js';
import { ROOT } from '../architecture/sources.js';
import { readPages } from './pages.js';
import { withCurrentTables } from './tables.js';

const pages = await readPages();

test('the tables that repeat the code are up to date', async (t) => {
  for (const [path, text] of pages) t.is(text, await withCurrentTables(text), `${path} is stale: npm run docs`);
});

test('every group of options has its table', (t) => {
  for (const { group } of OPTIONS) t.true(pages.get('docs/options.md')!.includes(`docs: options ${group} -->`), group);
});

test('the page on operations says how long a failed member keeps its place in the table', (t) => {
  for (const { forgetAfterMs } of Object.values(TIMINGS)) {
    t.true(
      pages.get('docs/operations.md')!.includes(`keeps its place in the table for ${forgetAfterMs / 60_000} minutes`),
    );
  }
});

test('no page links to a missing file', (t) => {
  const dead: string[] = [];
  for (const [path, text] of pages) {
    for (const [, target] of text.matchAll(/\]\((?!https?:|#)([^)#\s]+)/g)) {
      if (!existsSync(join(ROOT, posix.dirname(path), target!))) dead.push(`${path}: ${target}`);
    }
  }
  t.deepEqual(dead, []);
});
