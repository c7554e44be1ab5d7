/** Suggests the name that a user probably meant. Pages do not load this file, because it imports a package. */
import { closestMatch } from 'leven';
import { HalodError } from './errors.js';
import { isNear } from './misspelling.js';

/** The end of an error's message, or '' if no name is near. */
export function suggestion(wrong: string, names: Iterable<string>): string {
  const byLowerCase = new Map(Array.from(names, (name) => [name.toLowerCase(), name]));
  // two typos, or more in a long name
  const maxDistance = Math.max(2, Math.floor(wrong.length * 0.4));
  const [typed, known] = [wrong.toLowerCase(), [...byLowerCase.keys()]];
  // the edit distance alone would count two swapped letters as two typos
  const nearest = known.find((name) => isNear(typed, name, 1)) ?? closestMatch(typed, known, { maxDistance });
  return nearest === undefined ? '' : `; did you mean ${byLowerCase.get(nearest)}?`;
}

/**
 * Refuses all unknown names. Used for calls that delete or revoke, which could do more than intended if a parameter
 * were ignored.
 * @throws HalodError `bad-request`
 */
export function checkNames(kind: string, names: readonly string[], known: readonly string[]): void {
  // a client may send a very long name
  const name = names.find((each) => !known.includes(each))?.slice(0, 50);
  if (name === undefined) return;
  const message = `unknown ${kind} ${JSON.stringify(name)}${suggestion(name, known)}; known are ${known.join(', ')}`;
  throw new HalodError('bad-request', message);
}
