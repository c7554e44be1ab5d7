/** Writes the files that AVA reads: batches of tests, and the configuration of each lane. */
import { readFileSync, writeFileSync } from 'node:fs';
import { join, resolve } from 'node:path';
import { AVA_IMPORT, canShareWorker } from './isolation.js';
import { FOLDER, isLong, type Lane } from './lanes.js';

let batchCount = 0;

/** Writes a copy of a test file that gets `test` from turns.ts. Its lines stay in place, so the source map still fits. */
function writeCopy(file: string): string {
  const name = file.replace(/\.test\.js$/, '');
  const turns = JSON.stringify(new URL('turns.js', import.meta.url));
  const header = `import { testsOf } from ${turns}; const test = testsOf('${name}');`;
  const copy = `${name}.batched.js`;
  writeFileSync(join(FOLDER, copy), readFileSync(join(FOLDER, file), 'utf8').replace(AVA_IMPORT, header));
  return copy;
}

/**
 * AVA starts a worker for each file, and loading AVA and halod into it takes longer than the tests of most files. A batch pays
 * for that only once. Returns the batches, which take longest, followed by the files that must run alone.
 */
export function writeBatches({ files, settings }: Lane): string[] {
  const sharing = files.filter((file) => !isLong(file) && canShareWorker(join(FOLDER, file), FOLDER));
  if (sharing.length < 2) return [...files];
  const alone = files.filter((file) => !sharing.includes(file));
  const batches: string[] = [];
  const count = Math.min(settings.concurrency, Math.floor(sharing.length / 2));
  for (let index = 0; index < count; index++) {
    const batch = `batch-${++batchCount}.js`;
    // each batch gets a share of every folder, so that they take about equally long
    const imports = sharing.filter((_, i) => i % count === index).map((file) => `import './${writeCopy(file)}';\n`);
    writeFileSync(join(FOLDER, batch), imports.join(''));
    batches.push(batch);
  }
  return [...batches, ...alone];
}

/** Returns the path of the configuration. */
export function writeConfig(name: string, { files, settings }: Lane): string {
  const { ava } = JSON.parse(readFileSync('package.json', 'utf8')) as { ava: object };
  // with its cache, AVA would reorder the files
  const config = { ...ava, ...settings, cache: false, files: files.map((file) => `dist/test/${file}`) };
  const path = `dist/ava-${name}.js`;
  const lines = [
    `const order = ${JSON.stringify(files.map((file) => resolve(FOLDER, file)))};`,
    `export default { ...${JSON.stringify(config)}, sortTestFiles: (a, b) => order.indexOf(a) - order.indexOf(b) };`,
  ];
  writeFileSync(path, lines.join('\n'));
  return path;
}
