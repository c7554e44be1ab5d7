/**
 * Checks keys and edits. Each write has a value of its own. In the end the owner must have
 * no acknowledged write lost and no removed key back, and every reader must have what the owner has.
 */

export interface StateWrite {
  /** The channel and the key, or the channel and the id of the edited message. */
  readonly subject: string;
  /** Null removes the key. */
  readonly value: string | null;
  /** `unknown`: it may or may not be stored. */
  outcome: 'unknown' | 'stored' | 'refused';
}

/** The value of each subject. */
export type SeenState = ReadonlyMap<string, string>;

export interface StateViolation {
  readonly rule: 'value-lost' | 'state-differs';
  readonly what: string;
}

/** Subjects with this in their name have several writers, so any of their writes may be the last. Others have one, in order. */
export const SHARED = 'shared';

/** Errors after which a write is known not to be stored. */
export const REFUSALS: readonly string[] = ['exists', 'not-found', 'copies'];

export function checkState(
  writes: readonly StateWrite[],
  owner: SeenState,
  readers: ReadonlyMap<string, SeenState>,
): StateViolation[] {
  const allowed = new Map<string, Set<string | null>>();
  const uncertain = new Map<string, (string | null)[]>();
  for (const { subject, value, outcome } of writes) {
    const values = allowed.get(subject) ?? new Set([null]);
    allowed.set(subject, values);
    if (outcome === 'refused') continue;
    // a write that its client gave up may be stored at any later time
    if (outcome === 'unknown') uncertain.set(subject, [...(uncertain.get(subject) ?? []), value]);
    else if (!subject.includes(SHARED)) values.clear();
    values.add(value);
  }
  const violations: StateViolation[] = [];
  for (const subject of new Set([...allowed.keys(), ...owner.keys()])) {
    const value = owner.get(subject) ?? null;
    if (allowed.get(subject)?.has(value) || uncertain.get(subject)?.includes(value)) continue;
    const what = `the owner has ${value} for ${subject}, and not ${[...(allowed.get(subject) ?? [null])].map(String)}`;
    violations.push({ rule: 'value-lost', what });
  }
  for (const [name, view] of readers) {
    for (const subject of new Set([...view.keys(), ...owner.keys()])) {
      const [has, wanted] = [view.get(subject), owner.get(subject)];
      if (has !== wanted)
        violations.push({ rule: 'state-differs', what: `${name} has ${has} for ${subject}, the owner ${wanted}` });
    }
  }
  return violations;
}
