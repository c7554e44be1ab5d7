/**
 * Creates mutants of the product, which are copies with a deliberate bug, by editing its compiled JavaScript. So the product
 * itself needs no switches for them.
 */
import { cp, mkdtemp, readFile, rm, symlink, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { fileURLToPath, pathToFileURL } from 'node:url';

export interface Edit {
  /** A module of lib, without extension: `core/core`. */
  readonly file: string;
  /** Must occur exactly once in the compiled module. White space, and a comma before a closing bracket, do not count. */
  readonly find: string;
  readonly replace: string;
  /** A second edit, if two checks of the product prevent the same bug, and removing one of them would change nothing. */
  readonly alsoEdit?: Edit;
}

/** The folders that the simulator needs. */
const FOLDERS = ['lib/base', 'lib/wire', 'lib/reader', 'lib/core', 'lib/client', 'test/sim'];
const DIST = fileURLToPath(new URL('../..', import.meta.url));
const NODE_MODULES = fileURLToPath(new URL('../../../node_modules', import.meta.url));

/**
 * Copies the product and the simulator, makes the edits, and calls `use` with the copy's version of `module`, a path such as
 * `lib/core/core`. That imports only from the copy, so a mutant never mixes with the original product.
 */
export async function withEdit<M, T>(edits: Edit | readonly Edit[], module: string, use: (module: M) => T): Promise<T> {
  const folder = await mkdtemp(join(tmpdir(), 'halod-edited-'));
  try {
    const filter = (path: string) => !/\.(?:map|d\.ts)$/.test(path);
    for (const name of FOLDERS) await cp(join(DIST, name), join(folder, name), { recursive: true, filter });
    await writeFile(join(folder, 'package.json'), '{"type":"module"}');
    await symlink(NODE_MODULES, join(folder, 'node_modules'));
    for (const [file, code] of await editedModules(edits)) await writeFile(join(folder, 'lib', `${file}.js`), code);
    return use((await import(pathToFileURL(join(folder, `${module}.js`)).href)) as M);
  } finally {
    await rm(folder, { recursive: true });
  }
}

/** The code of each module after the edits, by `file`. Rejects if an edit does not fit. */
export async function editedModules(edits: Edit | readonly Edit[]): Promise<Map<string, string>> {
  const modules = new Map<string, string>();
  for (const { file, find, replace } of [edits].flat().flatMap(withFurtherEdits)) {
    const code = modules.get(file) ?? (await readFile(join(DIST, 'lib', `${file}.js`), 'utf8'));
    const pieces = code.split(patternOf(find));
    if (pieces.length !== 2) throw new Error(`"${find}" is in ${file} ${pieces.length - 1} times, not once`);
    modules.set(file, pieces.join(replace));
  }
  return modules;
}

/** Matches the code however it is broken into lines. */
function patternOf(code: string): RegExp {
  const tokens = code.replace(/,(?=\s*[)\]}])/g, '').match(/\w+|\S/g) ?? [];
  const patterns = tokens.map((token, i) => {
    if (/\w/.test(token)) return token;
    return i > 0 && ')]}'.includes(token) ? `(?:,\\s*)?\\${token}` : `\\${token}`;
  });
  return new RegExp(patterns.join('\\s*'));
}

function withFurtherEdits(edit: Edit): Edit[] {
  return edit.alsoEdit === undefined ? [edit] : [edit, ...withFurtherEdits(edit.alsoEdit)];
}
