/**
 * Joins the quick tests into batches, and writes the configuration with which `npm test` runs them. AVA starts a worker for each
 * file, and loading AVA and halod into it takes longer than the tests of most files. A batch pays for that only once.
 */
import { readdirSync, readFileSync, writeFileSync } from 'node:fs';
import { join, sep } from 'node:path';
import { AVA_IMPORT, canShareWorker } from './isolation.js';

const FOLDER = join('dist', 'test');
const FILES_PER_BATCH = 20;
/** More than a small machine has cores, because tests with real nodes spend much of their time waiting. */
const CONCURRENCY = 3;

/** Writes a copy of a test file that gets `test` from turns.ts. Its lines stay in place, so the source map still fits. */
function writeCopy(file: string): string {
  const name = file.replace(/\.test\.js$/, '');
  const turns = JSON.stringify(new URL('turns.js', import.meta.url));
  const header = `import { testsOf } from ${turns}; const test = testsOf('${name}');`;
  const copy = `${name}.batched.js`;
  writeFileSync(join(FOLDER, copy), readFileSync(join(FOLDER, file), 'utf8').replace(AVA_IMPORT, header));
  return copy;
}

const quick = readdirSync(FOLDER, { recursive: true, encoding: 'utf8' })
  .filter((file) => /(?<!\.long)\.test\.js$/.test(file))
  .map((file) => file.replaceAll(sep, '/'))
  .sort();
const sharing = quick.filter((file) => canShareWorker(join(FOLDER, file), FOLDER));
const files = quick.filter((file) => !sharing.includes(file));
for (let number = 1; sharing.length > 0; number++) {
  const batch = `batch-${number}.js`;
  const imports = sharing.splice(0, FILES_PER_BATCH).map((file) => `import './${writeCopy(file)}';\n`);
  writeFileSync(join(FOLDER, batch), imports.join(''));
  files.push(batch);
}

const { ava } = JSON.parse(readFileSync('package.json', 'utf8')) as { ava: object };
const config = { ...ava, concurrency: CONCURRENCY, files: files.map((file) => `dist/test/${file}`) };
// Batches take longest, so they start first.
const order = "(a, b) => b.includes('batch-') - a.includes('batch-')";
writeFileSync('dist/quick-tests.js', `export default { ...${JSON.stringify(config)}, sortTestFiles: ${order} };\n`);
