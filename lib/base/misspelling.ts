/** Distinguishes a misspelled name from one that a caller has added for its own use. */
import { HalodError } from './errors.js';

/** Names that are one typo away from a known one, but are real words. */
const COMMON_NAMES: readonly string[] = ['date', 'form', 'list', 'users'];

/**
 * Refuses only those unknown names that are one typo away from a known one. Others are ignored, because callers and
 * proxies add their own, such as the cache buster `_=123`. `checked`: the names whose typos are refused; by default all
 * known ones.
 * @throws HalodError `bad-request`
 */
export function checkForTypos(kind: string, names: Iterable<string>, known: readonly string[], checked = known): void {
  for (const name of names) {
    if (known.includes(name) || COMMON_NAMES.includes(name)) continue;
    const typed = name.toLowerCase();
    // every short name is near some other, such as `ts` near `as`, so there only the case may differ
    const meant = checked.find((each) => isNear(typed, each.toLowerCase(), /* lengthMin */ 4));
    if (meant !== undefined)
      throw new HalodError('bad-request', `unknown ${kind} ${JSON.stringify(name)}; did you mean ${meant}?`);
  }
}

/** The known name from which `name` differs by case, `_` and `-`, by one typo, or by a missing part. */
export function meantName(name: string, known: readonly string[]): string | undefined {
  const lettersOf = (text: string): string => text.toLowerCase().replace(/[_-]/g, '');
  const typed = lettersOf(name);
  const isPartOf = (meant: string): boolean => typed.length > 4 && meant.includes(typed);
  return known.find((meant) => isNear(typed, lettersOf(meant), /* lengthMin */ 3) || isPartOf(lettersOf(meant)));
}

/** Whether the names are equal or, if `meant` is long enough, one typo apart. It is linear, because a request may have many names. */
export function isNear(typed: string, meant: string, lengthMin: number): boolean {
  if (meant.length < lengthMin || Math.abs(typed.length - meant.length) > 1) return typed === meant;
  let i = 0;
  while (i < typed.length && typed[i] === meant[i]) i++;
  const restsMatch = (skipTyped: number, skipMeant: number) =>
    typed.slice(i + skipTyped) === meant.slice(i + skipMeant);
  // a wrong, an extra or a missing character, or else two swapped ones
  if (restsMatch(1, 1) || restsMatch(1, 0) || restsMatch(0, 1)) return true;
  return typed[i] === meant[i + 1] && typed[i + 1] === meant[i] && restsMatch(2, 2);
}

/** Users of other systems expect to pass a lifetime with each call, but in halod it is a setting of the channel. */
const EXPIRY = /^(?:keyAge|ttl)$/;
const EXPIRY_ADVICE = 'set keyAge or historyAge for these channels, in the option channels of the nodes';

/** Unknown options that were checked. Each is joined with its call's known names, so that each kind of call warns once. */
const seen = new Set<string>();
const SEEN_MAX = 1_000;

/**
 * Logs each misspelled option of a call in the app's own process, once. With `advice`, all other unknown options are
 * logged too, with that text. It is for calls in which an ignored option would go unnoticed.
 */
export function warnOfMisspellings(names: readonly string[], known: readonly string[], advice?: string): void {
  for (const name of names) {
    if (known.includes(name) || seen.has(name + known) || seen.size >= SEEN_MAX) continue;
    seen.add(name + known);
    const meant = meantName(name, known);
    const fallback = EXPIRY.test(name) ? EXPIRY_ADVICE : advice;
    const help = meant === undefined ? fallback : `did you mean ${meant}?`;
    if (help !== undefined) console.warn('halod: %s', `the option ${name} is ignored; ${help}`);
  }
}
