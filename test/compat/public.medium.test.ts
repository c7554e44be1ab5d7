/** What is listed as public is there. public.long.test.ts checks the commands. */
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import test from 'ava';
import { answerLines } from './public/answers.js';
import { isAboutCommand } from './public/commands.js';
import { declaredLines } from './public/declared.js';
import { brokenLines, grownList, readList, valueLines } from './public/list.js';
import { programOf, TypeLines } from './public/types.js';

test.serial('exports, options, frames, events, codes, routes and metrics still offer all that is listed', async (t) => {
  const listed = (await readList()).filter((line) => !isAboutCommand(line));
  t.true(listed.length > 1_000);
  t.deepEqual(brokenLines(listed, [...declaredLines(), ...(await answerLines())]), []);
});

const LIBRARY = `
  interface Settings { host: string; port?: number; mode?: 'fast' | 'safe'; onDone?(count: number): void }
  export interface Handle { readonly id: string | null; state(): 'open' | 'closed'; read(): Promise<{ text: string }[]> }
  export declare function open(name: string, settings?: Settings): Handle;`;

type Change = readonly [what: string, from: string | RegExp, to: string];

const HARMLESS: readonly Change[] = [
  ['adding an optional field', 'port?: number', 'port?: number; zone?: string'],
  ['adding an optional argument', 'settings?: Settings', 'settings?: Settings, more?: boolean'],
  ['adding a field to a result', 'text: string', 'text: string; time: number'],
  ['adding a word to a result', "'closed'", "'closed' | 'closing'"],
  ['making a field optional', 'host:', 'host?:'],
  ['widening an argument', 'name: string', 'name: string | string[]'],
  ['widening words to any text', "'fast' | 'safe'", 'string'],
  ['widening an argument to any value', 'settings?: Settings', 'settings?: unknown'],
  ['passing more to a callback', 'count: number', 'count: number, ms: number'],
  ['narrowing a result', 'string | null', 'string'],
  ['renaming a type that is not exported', /Settings/g, 'Given'],
];

const BREAKING: readonly (readonly [...Change, line: string])[] = [
  ['renaming a function', 'function open', 'function start', 'open: exists'],
  [
    'exporting a function only as a type',
    /export (declare function.*)/g,
    '$1 export type { open };',
    'open: exists at run time',
  ],
  ['removing a method', "state(): 'open' | 'closed';", '', 'Handle.state: is only function'],
  ['renaming a field of an argument', 'port?', 'portNumber?', 'open(1).port: accepts number'],
  ['renaming a field of a result', 'text:', 'body:', 'Handle.read()<0>[].text: is only string'],
  ['removing a word from an argument', " | 'safe'", '', 'open(1).mode: accepts "safe"'],
  ['renaming a word of a result', "'closed'", "'shut'", 'Handle.state(): may be "closed"'],
  ['needing one more field', 'port?', 'port', 'open(1): needs only host'],
  ['needing one more argument', 'settings?', 'settings', 'open: needs only (0)'],
  ['widening a result', 'text:', 'text?:', 'Handle.read()<0>[].text: is only string'],
  ['passing another type to a callback', 'count: number', 'count: string', 'open(1).onDone(0): is only number'],
];

/** For each change of the library, the lines of its list that are no longer true. */
function brokenBy(changes: readonly (readonly [...Change, ...unknown[]])[]): string[][] {
  const folder = mkdtempSync(join(tmpdir(), 'halod-public-'));
  const sources = [LIBRARY, ...changes.map(([, from, to]) => LIBRARY.replace(from, to))];
  if (new Set(sources).size < sources.length) throw new Error('a change does not apply');
  const files = sources.map((_, i) => join(folder, `${i}.ts`));
  for (const [i, file] of files.entries()) writeFileSync(file, sources[i]!);
  const program = programOf(files, { types: [], lib: ['lib.es5.d.ts'] });
  rmSync(folder, { recursive: true });
  const [listed, ...changed] = files.map((file) => {
    const types = new TypeLines(program);
    types.addExports({ library: file });
    return [...types.lines];
  });
  return changed.map((found) => brokenLines(listed!, found));
}

test('changes that suit every existing program keep the list true', (t) => {
  for (const [i, broken] of brokenBy(HARMLESS).entries()) t.deepEqual(broken, [], HARMLESS[i]![0]);
});

test('removing, renaming and demanding more each break a line that names the place', (t) => {
  for (const [i, broken] of brokenBy(BREAKING).entries()) {
    const [what, , , line] = BREAKING[i]!;
    t.true(broken.includes(`export library ${line}`), `${what}: ${broken}`);
  }
});

test('an answer may gain a field, but not rename one, and adding to the list drops no line', (t) => {
  const linesOf = (node: object): string[] => valueLines('answer', { nodes: [node] });
  const listed = linesOf({ boot: 1 });
  t.deepEqual(brokenLines(listed, linesOf({ boot: 1, generation: 1 })), []);
  const renamed = linesOf({ generation: 1 });
  t.deepEqual(brokenLines(listed, renamed), ['answer.nodes[].boot: may be number']);
  const grown = grownList(listed, renamed).split('\n');
  t.true([...listed, ...renamed].every((line) => grown.includes(line)));
});
