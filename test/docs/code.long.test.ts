/**
 * The TypeScript in the manual compiles, strictly and against the package's types. Each block is a module of its own. It may use
 * the names in `GIVEN`, and those that its page declares in comments of the form `<!-- given: declare const db: Pool; -->`.
 */
import { execFile } from 'node:child_process';
import { mkdir, mkdtemp, rm, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { promisify } from 'node:util';
import test, { type ExecutionContext } from 'ava';
import { ROOT } from '../architecture/sources.js';
import { readPages } from './pages.js';

const GIVEN = `
  declare const server: import('node:http').Server;
  declare const node: import('halod').Node;
  declare let client: import('halod/client').Client;
  declare const room: import('halod/client').Subscription;
  declare function show(...shown: unknown[]): void;
  // not a development dependency; test/surroundings runs the adapter with the real package
  declare module 'resumable-stream/generic';
`;
const OPTIONS = {
  strict: true,
  noEmit: true,
  skipLibCheck: true,
  module: 'nodenext',
  moduleDetection: 'force',
  target: 'es2023',
  jsx: 'react-jsx',
  types: ['node'],
};

const pages = await readPages();

function blocksOf(page: string): RegExpExecArray[] {
  return [...page.matchAll(/^ *```(tsx?)\n(.*?)```/gms)];
}

/** A folder inside the package, where `halod` resolves to the package itself. */
async function newFolder(t: ExecutionContext): Promise<string> {
  await mkdir(join(ROOT, 'tmp'), { recursive: true });
  const folder = await mkdtemp(join(ROOT, 'tmp', 'manual-'));
  t.teardown(() => rm(folder, { recursive: true }));
  return folder;
}

/** What the program has printed if it fails, and '' if it succeeds. */
function failureOf(folder: string, ...args: string[]): Promise<string> {
  return promisify(execFile)(process.execPath, args, { cwd: folder, timeout: 480_000 }).then(
    () => '',
    (error: Error & { stdout: string }) => error.stdout + error.message,
  );
}

/** The declaration of channels on this page would apply to the blocks of all others. */
const TYPES_PAGE = 'docs/types.md';
/** These pages show whole apps with their own declaration of channels. test/tutorial compiles and runs them. */
const APP_PAGES = ['README.md', 'docs/tutorial.md'];

async function errorsIn(t: ExecutionContext, paths: readonly string[]): Promise<string> {
  const folder = await newFolder(t);
  for (const path of paths) {
    const page = pages.get(path)!;
    const given = Array.from(page.matchAll(/<!-- given: (.*?) -->/gs), ([, declarations]) => declarations).join('\n');
    for (const { 1: extension, 2: code, index } of blocksOf(page)) {
      const line = page.slice(0, index).split('\n').length;
      await writeFile(join(folder, `${path.replaceAll('/', '-')}-${line}.${extension}`), code + given);
    }
  }
  await writeFile(join(folder, 'given.d.ts'), GIVEN);
  await writeFile(join(folder, 'tsconfig.json'), JSON.stringify({ compilerOptions: OPTIONS }));
  return failureOf(folder, join(ROOT, 'node_modules/typescript-native/bin/tsc'));
}

test('every block of TypeScript in the manual compiles', async (t) => {
  t.true([...pages.values()].flatMap(blocksOf).length > 30);
  const others = [...pages.keys()].filter((path) => path !== TYPES_PAGE && !APP_PAGES.includes(path));
  t.is(await errorsIn(t, others), '');
  t.is(await errorsIn(t, [TYPES_PAGE]), '');
});

for (const path of ['docs/testing.md', 'docs/guarantees.md'])
  test(`the first program of ${path} runs`, async (t) => {
    const folder = await newFolder(t);
    await writeFile(join(folder, 'app.test.js'), blocksOf(pages.get(path)!)[0]![2]!);
    t.is(await failureOf(folder, 'app.test.js'), '');
  });
