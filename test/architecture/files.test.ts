/** Rules for files: a first comment that says what they are, and only named exports. */
import { readFile } from 'node:fs/promises';
import { basename, join } from 'node:path';
import test from 'ava';
import { ROOT, sourcesBelow } from './sources.js';

/** The main entry points of the package. Only these files may use `export *`. */
const ENTRY_POINTS = ['lib/index.ts', 'lib/client/index.ts', 'lib/client/react-native.ts'];

const FOLDERS = ['lib', 'scripts', 'test', 'bench', 'examples'];

async function everySource(): Promise<{ file: string; text: string }[]> {
  const files = (await Promise.all(FOLDERS.map((folder) => sourcesBelow(folder)))).flat();
  return Promise.all(files.map(async (file) => ({ file, text: await readFile(join(ROOT, file), 'utf8') })));
}

test('every file of lib begins with a comment that says what it is', async (t) => {
  const bare = (await everySource()).filter(
    ({ file, text }) => file.startsWith('lib/') && !/^(?:#![^\n]*\n)?\/\*\*/.test(text),
  );
  t.deepEqual(
    bare.map(({ file }) => file),
    [],
  );
});

test('nothing is exported by default, and only the main entry points of the package use `export *`', async (t) => {
  const wrong: string[] = [];
  for (const { file, text } of await everySource()) {
    if (/^export default\b/m.test(text)) wrong.push(`${file}: default export`);
    if (/^export \* from/m.test(text) && !ENTRY_POINTS.includes(file)) wrong.push(`${file}: export *`);
  }
  t.deepEqual(wrong, []);
});

test('lib recognizes promises with isPromise, because an app may replace the global class', async (t) => {
  const wrong = (await everySource()).filter(
    ({ file, text }) => file.startsWith('lib/') && /instanceof Promise\b/.test(text),
  );
  t.deepEqual(
    wrong.map(({ file }) => file),
    [],
  );
});

test('no file has a generic name such as utils', async (t) => {
  const vague = (await everySource())
    .map(({ file }) => file)
    .filter((file) => /^(?:utils?|helpers?|common|misc)\.ts$/.test(basename(file)));
  t.deepEqual(vague, []);
});
