/** The list of all that is public, public.txt. Each line is `subject: claim`, and has to stay true. */
import { readFile } from 'node:fs/promises';
import { join } from 'node:path';
import { ROOT } from '../../architecture/sources.js';

export const LIST_PATH = join(ROOT, 'test/compat/public.txt');

const PREFACE = `# All that is public. Every line has to stay true; \`npm run compat:public\` adds what is new.
# Only a step in upgrade-steps.ts may remove a line that the last release had.
#
#   exists       the name can be used
#   accepts X    a program may pass X
#   may be X     a program may get X
#   is only X    a program gets nothing but these; a shorter list is true as well
#   needs only X a program need not pass more than these fields or arguments; a shorter list is true as well
#
# f(0) is the first argument of f, f() its result, [] an item of a list, <0> the first argument of a generic type such as
# Promise, and [type=x] the variant with that type.
`;

const BOUND = /^(.*: (?:is|needs) only) (.*)$/;
/** A line about one value also follows from the line about its whole type. */
const WIDER: readonly (readonly [RegExp, string])[] = [
  [/accepts (?:".*"|any \w+)$/, 'accepts string'],
  [/accepts -?\d+$/, 'accepts number'],
  [/(accepts|may be) (?:true|false)$/, '$1 boolean'],
];

/** A claim that allows these items, or fewer. */
export function bound(subject: string, verb: 'is' | 'needs', items: Iterable<string>): string {
  return `${subject}: ${verb} only ${[...new Set(items)].sort().join(', ') || 'nothing'}`;
}

export async function readList(): Promise<string[]> {
  return linesOf(await readFile(LIST_PATH, 'utf8'));
}

export function linesOf(list: string): string[] {
  return list.split(/\r?\n/).filter((line) => line !== '' && !line.startsWith('#'));
}

/** The text of the list with the lines of `found` added. */
export function grownList(listed: readonly string[], found: readonly string[]): string {
  return `${PREFACE}\n${[...new Set([...listed, ...found])].sort().join('\n')}\n`;
}

/** The lines of `listed` that do not follow from what is `found` in the code today. */
export function brokenLines(listed: readonly string[], found: readonly string[]): string[] {
  const facts = new Set(found);
  const bounds = new Map<string, string[][]>();
  for (const [, key, items] of found.map((line) => BOUND.exec(line) ?? []))
    if (key !== undefined) bounds.set(key, [...(bounds.get(key) ?? []), items === 'nothing' ? [] : items!.split(', ')]);
  const anything = ': accepts anything';
  const open = found.filter((line) => line.endsWith(anything)).map((line) => line.slice(0, -anything.length));
  const holds = (line: string): boolean => {
    const [, key, items] = BOUND.exec(line) ?? [];
    const allowed = items?.split(', ') ?? [];
    return (
      facts.has(line) ||
      WIDER.some(([narrow, wide]) => facts.has(line.replace(narrow, wide))) ||
      open.some((subject) => line.startsWith(subject) && /^[:.[<(]/.test(line.slice(subject.length))) ||
      (bounds.get(key ?? '') ?? []).some((now) => now.every((item) => allowed.includes(item)))
    );
  };
  return listed.filter((line) => !holds(line));
}

/** The fields of a real answer, with their types. */
export function valueLines(subject: string, value: unknown): string[] {
  if (Array.isArray(value))
    return [`${subject}: may be list`, ...value.flatMap((item) => valueLines(`${subject}[]`, item))];
  if (value === null) return [];
  if (typeof value !== 'object') return [`${subject}: may be ${typeof value}`];
  // some keys are addresses or ids of nodes
  const nameOf = (key: string): string => (/^http|^[a-z2-7]{20}$/.test(key) ? '*' : key);
  return Object.entries(value).flatMap(([key, field]) => [
    ...(field === null ? [`${subject}.${nameOf(key)}: exists`] : []),
    ...valueLines(`${subject}.${nameOf(key)}`, field),
  ]);
}
