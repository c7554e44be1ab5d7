/** `npm run docs`: writes the tables of the manual that repeat the code, and the HTTP reference. */
import { writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { ROOT } from '../architecture/sources.js';
import { httpReferenceFiles } from './http-reference.js';
import { readPages } from './pages.js';
import { withCurrentTables } from './tables.js';

for (const [path, text] of await readPages()) {
  const current = await withCurrentTables(text);
  if (current === text) continue;
  await writeFile(join(ROOT, path), current);
  console.log(`wrote ${path}`);
}
for (const [path, text] of httpReferenceFiles()) await writeFile(join(ROOT, path), text);
