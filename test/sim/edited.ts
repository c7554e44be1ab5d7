/**
 * Creates mutants of the product, which are copies with a deliberate bug, by editing its compiled JavaScript. So the product
 * itself needs no switches for them.
 */
import { existsSync, readFileSync } from 'node:fs';
import { mkdir, mkdtemp, readFile, rm, symlink, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { dirname, join, relative } from 'node:path';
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

const DIST = fileURLToPath(new URL('../..', import.meta.url));
const NODE_MODULES = fileURLToPath(new URL('../../../node_modules', import.meta.url));
/** The quoted path in a static or dynamic import. */
const RELATIVE_IMPORT = /(?<=from |import |import\()['"](\.[^'"]*\.js)['"]/g;

/**
 * Calls `use` with a version of `module`, a path such as `lib/core/core`, that has the edits. Only the edited modules and those
 * that depend on them are copied. The rest is shared with the original, so V8 does not have to optimize it again for each mutant.
 */
export async function withEdit<M, T>(edits: Edit | readonly Edit[], module: string, use: (module: M) => T): Promise<T> {
  const entry = join(DIST, `${module}.js`);
  const copies = new Map<string, string>();
  for (const [file, code] of await editedModules(edits)) copies.set(join(DIST, 'lib', `${file}.js`), code);
  const importers = importersBelow(entry);
  // the loop also visits the modules that it adds
  for (const path of copies.keys())
    for (const importer of importers.get(path) ?? [])
      if (!copies.has(importer)) copies.set(importer, readFileSync(importer, 'utf8'));
  if (!copies.has(entry)) throw new Error(`${module} depends on none of the edited modules`);

  const folder = await mkdtemp(join(tmpdir(), 'halod-edited-'));
  const urlOf = (path: string) => pathToFileURL(copies.has(path) ? join(folder, relative(DIST, path)) : path);
  try {
    await writeFile(join(folder, 'package.json'), '{"type":"module"}');
    await symlink(NODE_MODULES, join(folder, 'node_modules'), 'junction');
    for (const [path, code] of copies) {
      const linked = code.replace(RELATIVE_IMPORT, (_, imported) => `"${urlOf(join(dirname(path), imported))}"`);
      await mkdir(new URL('.', urlOf(path)), { recursive: true });
      await writeFile(urlOf(path), linked);
    }
    return use((await import(urlOf(entry).href)) as M);
  } finally {
    await rm(folder, { recursive: true });
  }
}

/** For each module that `entry` depends on, the modules that import it. */
function importersBelow(entry: string): Map<string, string[]> {
  const importers = new Map<string, string[]>([[entry, []]]);
  for (const path of importers.keys()) {
    for (const [, name] of readFileSync(path, 'utf8').matchAll(RELATIVE_IMPORT)) {
      const imported = join(dirname(path), name!);
      // the match may be in a comment or in the text of an edit
      if (existsSync(imported)) importers.set(imported, [...(importers.get(imported) ?? []), path]);
    }
  }
  return importers;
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
