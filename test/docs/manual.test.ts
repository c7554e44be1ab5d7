/** The manual agrees with the code, and its links lead somewhere. */
import { EventEmitter } from 'node:events';
import { existsSync } from 'node:fs';
import { readdir, readFile } from 'node:fs/promises';
import { join, posix } from 'node:path';
import test from 'ava';
import { OPTION_GROUPS } from '../../lib/config/options.js';
import { TIMINGS } from '../../lib/core/cluster/membership/options.js';
import { createNode } from '../../lib/index.js';
import { ROOT } from '../architecture/sources.js';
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

test('the page on the embedded node names all its methods and properties', async (t) => {
  const node = await createNode({ port: 0 });
  t.teardown(() => node.close());
  const names: string[] = [];
  for (let part = node; part !== EventEmitter.prototype; part = Object.getPrototypeOf(part)) {
    names.push(...Object.getOwnPropertyNames(part));
  }
  // `context` and `groupService` are protected
  const members = names.filter((name) => !/^(?:_|constructor$|context$|groupService$)/.test(name));
  t.deepEqual(unnamed('docs/node.md', members), []);
});

test('the pages on the embedded node and the client name all their options and events', async (t) => {
  t.deepEqual(
    unnamed('docs/node.md', await fieldsOf('Embedding', 'CreateNodeOptions', 'NodeEvents', 'AppSubscriptionEvents')),
    [],
  );
  t.deepEqual(unnamed('docs/client.md', await fieldsOf('ClientOptions', 'ClientEvents', 'SubscriptionEvents')), []);
});

/** The names that the page does not show as code. */
function unnamed(page: string, names: readonly string[]): string[] {
  return names.filter((name) => !new RegExp(`\`${name}[\`(]`).test(pages.get(page)!));
}

/** The fields that the interfaces with these names declare, wherever they are in `lib`. */
async function fieldsOf(...interfaces: string[]): Promise<string[]> {
  const files = (await readdir(join(ROOT, 'lib'), { recursive: true })).filter((file) => file.endsWith('.ts'));
  const source = (await Promise.all(files.map((file) => readFile(join(ROOT, 'lib', file), 'utf8')))).join('\n');
  return interfaces.flatMap((name) => {
    const body = new RegExp(`^export interface ${name}\\b.*?^}`, 'ms').exec(source)?.[0];
    if (body === undefined) throw new Error(`lib has no interface ${name}`);
    return Array.from(body.matchAll(/^ {2}(?:readonly )?(\w+)\??[:(]/gm), ([, field]) => field!);
  });
}

test('no link leads to a missing file or heading', (t) => {
  const dead: string[] = [];
  for (const [path, text] of pages) {
    for (const [link, file, anchor] of text.matchAll(/\]\((?!https?:)([^)#\s]*)(?:#([^)]+))?\)/g)) {
      const target = file === '' ? path : posix.join(posix.dirname(path), file!);
      const exists = anchor === undefined ? existsSync(join(ROOT, target)) : anchorsOf(target).includes(anchor);
      if (!exists) dead.push(`${path}: ${link}`);
    }
  }
  t.deepEqual(dead, []);
});

/** As GitHub makes them from the headings. */
function anchorsOf(page: string): string[] {
  const headings = Array.from(pages.get(page)?.matchAll(/^#+ (.*)/gm) ?? [], ([, heading]) => heading!);
  return headings.map((heading) =>
    heading
      .toLowerCase()
      .replace(/[^\w -]/g, '')
      .replaceAll(' ', '-'),
  );
}

test('the index links to every page of the manual', (t) => {
  const manual = [...pages.keys()].filter((path) => path.startsWith('docs/') && path !== 'docs/README.md');
  t.deepEqual(
    manual.filter((path) => !pages.get('docs/README.md')!.includes(`](${path.slice('docs/'.length)})`)),
    [],
  );
});
