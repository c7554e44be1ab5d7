/** The names of the rules. docs/design/simulator.md says what each means. */
export const RULES = [
  'nothing-lost',
  'refused-is-not-stored',
  'stored-once',
  'in-order',
  'own-login',
  'gone-is-gone',
  'gone-from-files',
  'newest-value',
  'one-state',
  'one-winner',
  'ended-is-ended',
  'bound-key-stays',
  'bound-key-goes',
  'key-expires',
  'delivered-once',
  'no-silent-hole',
  'deletion-reaches-readers',
  'one-worker',
  'lease-is-kept',
  'work-is-kept',
  'job-waits',
  'refusal-has-cause',
  'gap-has-cause',
  'rollback-is-noticed',
  'available',
  'answered-soon',
  'served-soon',
  'unreached-is-reported',
  'within-memory',
  'memory-returns',
] as const;
export type Rule = (typeof RULES)[number];

export interface Violation {
  readonly rule: Rule;
  readonly what: string;
  readonly time: number;
}
