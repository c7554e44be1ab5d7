/** Distinguishes a misspelled name from one that a caller has added for its own use, and warns of misspelled options. */
import { editDistance } from './nearest.js';

/** The known name from which `name` differs by case, `_` and `-`, by a typo (two in a long name), or by a missing part. */
export function meantName(name: string, known: readonly string[]): string | undefined {
  const typed = lettersOf(name);
  const near = known.filter((meant) => isNear(typed, lettersOf(meant)));
  // `kep` is near both `key` and `keep`, so prefer the name that contains all of its letters
  const foreignLetters = (meant: string): number => [...typed].filter((c) => !lettersOf(meant).includes(c)).length;
  const withSameLetters = near.find((meant) => lettersOf(meant) === typed);
  return withSameLetters ?? near.sort((a, b) => foreignLetters(a) - foreignLetters(b))[0];
}

function lettersOf(name: string): string {
  return name.toLowerCase().replace(/[_-]/g, '');
}

function isNear(typed: string, meant: string): boolean {
  if (typed === meant || (typed.length > 4 && meant.includes(typed))) return true;
  // every name of two letters is one typo away from many others, so only a swap counts
  if (meant.length < 3) return typed === meant[1]! + meant[0];
  const typos = meant.length < 7 ? 1 : 2;
  // comparing the lengths first is cheap, even if a client sends a very long name
  return Math.abs(typed.length - meant.length) <= typos && editDistance(typed, meant) <= typos;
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
