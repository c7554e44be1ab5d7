/** Suggests the name that a user probably meant: the one with the smallest edit distance, if that is small enough for a typo. */
import { HalodError } from './errors.js';

export function nearestName(wrong: string, names: Iterable<string>): string | undefined {
  const typed = wrong.toLowerCase();
  let best: string | undefined;
  let bestDistance = Number.POSITIVE_INFINITY;
  for (const name of names) {
    const distance = editDistance(typed, name.toLowerCase());
    if (distance < bestDistance) {
      best = name;
      bestDistance = distance;
    }
  }
  // two typos, or more in a long name
  return bestDistance <= Math.max(2, typed.length * 0.4) ? best : undefined;
}

export function suggestion(wrong: string, names: Iterable<string>): string {
  const nearest = nearestName(wrong, names);
  return nearest === undefined ? '' : `; did you mean ${nearest}?`;
}

/** The number of insertions, deletions, substitutions and swaps of neighbouring characters that turn one text into the other. */
export function editDistance(a: string, b: string): number {
  let twoRowsAgo: number[] = [];
  let previousRow = Array.from({ length: b.length + 1 }, (_, j) => j);
  for (let i = 1; i <= a.length; i++) {
    const row = [i];
    for (let j = 1; j <= b.length; j++) {
      const substitution = a[i - 1] === b[j - 1] ? 0 : 1;
      let distance = Math.min(previousRow[j]! + 1, row[j - 1]! + 1, previousRow[j - 1]! + substitution);
      if (i > 1 && j > 1 && a[i - 1] === b[j - 2] && a[i - 2] === b[j - 1])
        distance = Math.min(distance, twoRowsAgo[j - 2]! + 1);
      row.push(distance);
    }
    twoRowsAgo = previousRow;
    previousRow = row;
  }
  return previousRow[b.length]!;
}

/**
 * Refuses all unknown names. Used for calls that delete or revoke, which could do more than intended if a parameter
 * were ignored.
 * @throws HalodError `bad-request`
 */
export function checkNames(kind: string, names: Iterable<string>, known: readonly string[]): void {
  for (const name of names) if (!known.includes(name)) throw unknownName(kind, name, known);
}

/**
 * Refuses only those unknown names that are one typo away from a known one. Others are ignored, because callers and
 * proxies add their own, such as the cache buster `_=123`. `checked`: the names whose typos are refused; by default all
 * known ones.
 * @throws HalodError `bad-request`
 */
export function checkForTypos(kind: string, names: Iterable<string>, known: readonly string[], checked = known): void {
  for (const name of names) {
    if (!known.includes(name) && checked.some((meant) => isTypo(name, meant))) throw unknownName(kind, name, known);
  }
}

/** Names that are one typo away from a known one, but are real words, and so are not refused. */
export const COMMON_NAMES: readonly string[] = ['date', 'form', 'list', 'users'];

function isTypo(name: string, meant: string): boolean {
  if (Math.abs(name.length - meant.length) > 1 || COMMON_NAMES.includes(name)) return false;
  // every short name is near some other, such as `ts` near `as`, so there only the case may differ
  const [a, b] = [name.toLowerCase(), meant.toLowerCase()];
  return a === b || (meant.length >= 4 && isOneEditAway(a, b));
}

/** Like an `editDistance` of 1, but in linear time, because a request may have tens of thousands of names. */
function isOneEditAway(a: string, b: string): boolean {
  let i = 0;
  while (i < a.length && a[i] === b[i]) i++;
  const restsMatch = (skipA: number, skipB: number): boolean => a.slice(i + skipA) === b.slice(i + skipB);
  // a wrong, an extra or a missing character, or else two swapped ones
  if (restsMatch(1, 1) || restsMatch(1, 0) || restsMatch(0, 1)) return true;
  return a[i] === b[i + 1] && a[i + 1] === b[i] && restsMatch(2, 2);
}

function unknownName(kind: string, name: string, known: readonly string[]): HalodError {
  // a client may send a very long name
  const start = name.slice(0, 50);
  const message = `unknown ${kind} ${JSON.stringify(start)}${suggestion(start, known)}; known are ${known.join(', ')}`;
  return new HalodError('bad-request', message);
}
