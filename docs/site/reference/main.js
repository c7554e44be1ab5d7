/**
 * Writes the TypeScript reference from the doc comments or, with `--check`, compares it with the committed pages.
 * It fails if a public member has no comment, or an entry point has no example. Tag a member `@internal` to leave it out.
 */
import { readFile, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { readEntries } from './entries.js';
import { Page } from './page.js';

process.chdir(join(import.meta.dirname, '../../..'));
const api = await readEntries();
const problems = new Set();
for (const entry of api.entries) {
  const page = new Page(entry, api);
  const path = `docs/reference/typescript/${entry.file}`;
  const text = page.markdown();
  for (const name of page.undocumented) problems.add(`${name} is public, but has no doc comment`);
  if (!/^```tsx?$/m.test(text)) problems.add(`${entry.name} has no @example`);
  if (!process.argv.includes('--check')) await writeFile(path, text);
  else if (text !== (await readFile(path, 'utf8').catch(() => '')))
    problems.add(`${path} is stale: npm run docs:reference`);
}
for (const problem of problems) console.error(problem);
process.exitCode = problems.size === 0 ? 0 : 1;
