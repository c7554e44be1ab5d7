/** What a user leaves in a checkout reaches neither the package nor an image, and git ignores what the manual's recipes write. */
import { execFileSync } from 'node:child_process';
import { cp, mkdir, mkdtemp, readFile, rm, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { dirname, join, posix } from 'node:path';
import test from 'ava';
import { ROOT } from '../architecture/sources.js';
import { testWithHistory } from '../compat/history.js';
import { npm, type Packed } from './packed.js';

const FOLDERS = ['.', 'docs', 'lib', 'dist/lib', 'examples', 'examples/chat', 'examples/deploy'].concat(
  ['', '/files', '/templates'].map((folder) => `examples/deploy/kubernetes${folder}`),
);
const OF_RECIPES = ['.env', 'secrets/halod/api', 'history.backup', 'new.backup', 'tls.pem', 'data/identity.key'];
const OF_USERS = ['.npmrc', 'production.env', 'api', 'my-values.yaml', 'halod.json', 'keys.txt', 'data/history-1'];

function inAllFolders(names: readonly string[]): string[] {
  return FOLDERS.flatMap((folder) => names.map((name) => posix.join(folder, name)));
}

const STRAY = inAllFolders([...OF_RECIPES, ...OF_USERS]);

function git(...args: string[]): string[] {
  return execFileSync('git', args, { cwd: ROOT, encoding: 'utf8' }).trim().split('\n');
}

/** Packs the manual and the examples together with the stray files, and returns the paths in the package. */
async function packWithStrayFiles(): Promise<string[]> {
  const folder = await mkdtemp(join(tmpdir(), 'halod-contents-'));
  try {
    const options = { recursive: true, filter: (path: string) => !path.endsWith('node_modules') };
    for (const name of ['docs', 'examples']) await cp(join(ROOT, name), join(folder, name), options);
    const manifest = JSON.parse(await readFile(join(ROOT, 'package.json'), 'utf8')) as object;
    await writeFile(join(folder, 'package.json'), JSON.stringify({ ...manifest, scripts: {} }));
    for (const path of STRAY) {
      await mkdir(dirname(join(folder, path)), { recursive: true });
      await writeFile(join(folder, path), '');
    }
    const [packed] = JSON.parse(await npm(folder, 'pack', '--dry-run', '--json')) as Packed[];
    return packed!.files.map(({ path }) => path);
  } finally {
    await rm(folder, { recursive: true });
  }
}

const packed = await packWithStrayFiles();

test('no stray file is in the package', (t) => {
  t.deepEqual(
    STRAY.filter((path) => packed.includes(path)),
    [],
  );
});

testWithHistory('the package has the whole manual and all examples, except those that need the repository', (t) => {
  const missing = git('ls-files', 'docs', 'examples', ':!docs/site', ':!docs/openapi.json').filter(
    (path) =>
      !packed.includes(path) &&
      !/^examples\/(?:demo\/|frameworks\/.*(?:-lock\.json|\.gitignore)$|deploy\/monitoring\/.*\.ts$)/.test(path),
  );
  t.deepEqual(missing, [], 'add them to "files" in package.json');
});

test('Docker gets the sources, and no stray file', async (t) => {
  const lines = (await readFile(join(ROOT, '.dockerignore'), 'utf8')).match(/^[^#\n].*/gm)!;
  const parts: Record<string, string> = { '!': '', '**/': '(.*/)?', '*': '[^/]*', '.': '\\.' };
  // a line also matches all that a folder holds, and the last matching line decides
  const matches = (line: string, path: string): boolean =>
    new RegExp(`^${line.replace(/^!|\*\*\/|[*.]/g, (part) => parts[part]!)}(/|$)`).test(path);
  const isSent = (path: string): boolean => lines.findLast((line) => matches(line, path))?.startsWith('!') ?? true;
  const sources = ['package-lock.json', 'lib/index.ts', 'lib/cli/main.ts', 'lib/console/assets/index.html'];
  t.deepEqual(sources.filter(isSent), sources);
  // in lib, a file without an extension looks like a folder, so it is sent to the build; it is still not packed
  t.deepEqual(STRAY.filter(isSent), ['lib/api', 'lib/data/history-1']);
});

testWithHistory('git ignores what the recipes write', (t) => {
  const paths = inAllFolders(OF_RECIPES);
  t.deepEqual(git('check-ignore', ...paths), paths);
});
