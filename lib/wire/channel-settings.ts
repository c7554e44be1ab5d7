/** How channel rules combine: each setting of a channel comes from the narrowest matching rule that has it. */
import { matches } from './wildcards.js';

interface Rule {
  readonly pattern: string;
}

/** Returns undefined if no matching rule has the setting. `rules` must be sorted with `narrowestFirst`. */
export function settingOf<R extends Rule, Name extends keyof R>(
  rules: readonly R[],
  channel: string,
  name: Name,
): R[Name] | undefined {
  return rules.find((rule) => rule[name] !== undefined && matches(rule.pattern, channel))?.[name];
}

/**
 * A pattern is narrower if it has more characters besides `*`, or else fewer wildcards. So a pattern always comes
 * before one that includes it. The remaining ties are broken by the longer text before the first `*`, and then
 * alphabetically, so that the order in which rules are written never matters.
 */
export function narrowestFirst({ pattern: a }: Rule, { pattern: b }: Rule): number {
  const [partsA, partsB] = [a.split(/\*+/), b.split(/\*+/)];
  return (
    partsB.join('').length - partsA.join('').length ||
    partsA.length - partsB.length ||
    partsB[0]!.length - partsA[0]!.length ||
    Number(a > b) - Number(a < b)
  );
}

/** Whether some channel matches both patterns. */
export function overlaps(a: string, b: string): boolean {
  if (!a.includes('*')) return matches(b, a);
  if (!b.includes('*')) return matches(a, b);
  // a name can hold the middle parts of both patterns, one after the other, so only the ends can conflict
  const [partsA, partsB] = [a.split('*'), b.split('*')];
  const [startA, startB, endA, endB] = [partsA[0]!, partsB[0]!, partsA.at(-1)!, partsB.at(-1)!];
  return (startA.startsWith(startB) || startB.startsWith(startA)) && (endA.endsWith(endB) || endB.endsWith(endA));
}
