/** The manual agrees with the code, and its links lead somewhere. */
import { existsSync } from 'node:fs';
import { readFile } from 'node:fs/promises';
import { join, posix } from 'node:path';
import test from 'ava';
import { OPTION_GROUPS } from '../../lib/config/options.js';
import { TIMINGS } from '../../lib/core/cluster/membership/options.js';
import { ROOT } from '../architecture/sources.js';
import { httpReferenceFiles } from './http-reference.js';
import { readPages } from './pages.js';
import { withCurrentTables } from './tables.js';

const pages = await readPages();

test('the tables that repeat the code are up to date', async (t) => {
  for (const [path, text] of pages) t.is(text, await withCurrentTables(text), `${path} is stale: npm run docs`);
});

test('every group of options has its table', (t) => {
  for (const group of Object.keys(OPTION_GROUPS))
    t.true(pages.get('docs/options.md')!.includes(`docs: options ${group} -->`), group);
});

test('the page on operations says how long a failed member keeps its place in the table', (t) => {
  for (const { forgetAfterMs } of Object.values(TIMINGS)) {
    t.true(
      pages.get('docs/operations.md')!.includes(`keeps its place in the table for ${forgetAfterMs / 60_000} minutes`),
    );
  }
});

test('the committed OpenAPI document and the HTTP reference are up to date', async (t) => {
  for (const [path, text] of httpReferenceFiles())
    t.true((await readFile(join(ROOT, path), 'utf8')) === text, `${path} is stale: npm run docs`);
});

test('no link or picture leads to a missing file or heading', (t) => {
  const dead: string[] = [];
  for (const [path, text] of pages) {
    const links = withoutCode(text).matchAll(
      /(?:\]\(|\b(?:src|srcset|href)=")(?!https?:)([^)"#\s]*)(?:#([^)"]+))?[)"]/g,
    );
    for (const [link, file, anchor] of links) {
      const target = file === '' ? path : posix.join(posix.dirname(path), file!);
      const exists = anchor === undefined ? existsSync(join(ROOT, target)) : anchorsOf(target).includes(anchor);
      if (!exists) dead.push(`${path}: ${link}`);
    }
  }
  t.deepEqual(dead, []);
});

function withoutCode(page: string): string {
  return page.replace(/^ *```.*?^ *```/gms, '');
}

/** As GitHub makes them from the headings. A repeated heading gets a number. */
function anchorsOf(page: string): string[] {
  const slugs = Array.from(withoutCode(pages.get(page) ?? '').matchAll(/^#+ (.*)/gm), ([, heading]) =>
    heading!
      .toLowerCase()
      .replace(/[^\w -]/g, '')
      .replaceAll(' ', '-'),
  );
  return slugs.map((slug, index) => {
    const earlier = slugs.slice(0, index).filter((other) => other === slug).length;
    return earlier === 0 ? slug : `${slug}-${earlier}`;
  });
}

test('every page is in the index for users or in the one for contributors', (t) => {
  const indexes = ['docs/README.md', 'docs/design/README.md'];
  const listed = indexes.flatMap((index) => [index, ...filesLinkedFrom(index)]);
  t.deepEqual(
    [...pages.keys()].filter((path) => path.startsWith('docs/') && !listed.includes(path)),
    [],
  );
});

function filesLinkedFrom(page: string): string[] {
  return Array.from(pages.get(page)!.matchAll(/\]\(([^)#]+)/g), ([, file]) => posix.join(posix.dirname(page), file!));
}
