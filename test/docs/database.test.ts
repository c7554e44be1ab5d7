/** The code of the guide "Your database" is that of the team example, which test/examples/team.long.test.ts runs. */
import { readFile } from 'node:fs/promises';
import { join } from 'node:path';
import test from 'ava';
import { ROOT } from '../architecture/sources.js';
import { readBlocks, withoutComments } from './recipes.js';

const FILES = ['api.ts', 'database.ts', 'queries.ts', 'schema.sql', 'server.ts'];

test('the guide to databases quotes the example, except for its imports and settings', async (t) => {
  const texts = await Promise.all(FILES.map((file) => readFile(join(ROOT, 'examples/team', file), 'utf8')));
  const example = texts.join('\n').replaceAll('if not exists ', '');
  const lines = (await readBlocks())
    .filter(({ page }) => page === 'docs/database.md')
    .flatMap(({ code }) => withoutComments(code).split('\n'));
  t.deepEqual(
    lines.filter((line) => !line.startsWith('import ') && !example.includes(line.trim())),
    ['const url = process.env.DATABASE_URL!;', 'const delay = 600;'],
  );
});
