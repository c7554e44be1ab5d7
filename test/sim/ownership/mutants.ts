/**
 * Mutants of the node, each made by editing the compiled code. The rule named for a mutant must detect it within the given
 * number of scenarios. Violations of other rules do not count, which shows that this rule works.
 */

import type { Edit } from '../edited.js';
import type { OwnershipRule } from './ownership-rules.js';
import { type OwnershipProfile, type OwnershipScenario, STUCK_JOINER } from './scenario.js';

export interface OwnershipMutant {
  readonly name: string;
  /** File of lib/core, without extension. */
  readonly file: string;
  /** Text of the compiled file. Must occur exactly once. */
  readonly find: string;
  readonly replace: string;
  /** Its `file` is relative to lib. */
  readonly alsoEdit?: Edit;
  /** The rule that must detect the mutant. */
  readonly rule: OwnershipRule;
  /** Random scenarios of this profile, or one scenario written for this mutant. */
  readonly scenarios: OwnershipProfile | OwnershipScenario;
  /** Number of scenarios within which the rule must detect the mutant. */
  readonly runsMax: number;
  /** A seed that has detected it before, and is tried first. */
  readonly likelySeed?: number;
}

export const OWNERSHIP_MUTANTS: readonly OwnershipMutant[] = [
  {
    name: 'dead nodes keep their slots',
    file: 'cluster/placement',
    find: "live: state !== 'failed'",
    replace: 'live: true',
    rule: 'every slot has an owner',
    scenarios: 'single',
    runsMax: 10,
  },
  {
    name: 'a death changes the table only after a second',
    file: 'cluster/membership/table-schedule',
    find: 'const at = atOnce ? now :',
    replace: 'const at = atOnce ? now + 1_000 :',
    rule: 'every slot has an owner',
    scenarios: 'single',
    runsMax: 10,
  },
  {
    name: 'a closed link does not cause a suspicion',
    file: 'core',
    find: 'this.membership.onLinkDown(peer, why, now);',
    replace: "this.membership.onLinkDown(peer, 'idle', now);",
    rule: 'every slot has an owner',
    scenarios: 'single',
    runsMax: 10,
  },
  {
    name: 'a leave changes the table only after four seconds',
    file: 'cluster/membership/table-schedule',
    find: 'Math.min(now + this.#quietMs, this.#firstAt + this.#maxMs)',
    replace: 'now + 4_000',
    rule: 'every slot has an owner',
    scenarios: 'churn',
    runsMax: 40,
    likelySeed: 15,
  },
  {
    name: 'joining nodes own slots',
    file: 'cluster/placement',
    find: "record.state === 'joining' && !hasJoined(member)",
    replace: 'false',
    rule: 'a newcomer owns nothing',
    scenarios: 'single',
    runsMax: 5,
  },
  {
    name: 'a suspected joining node owns slots',
    file: 'cluster/placement',
    find: "record.state === 'joining' && !hasJoined(member)",
    replace: "state === 'joining' && !hasJoined(member)",
    rule: 'a newcomer owns nothing',
    scenarios: STUCK_JOINER,
    runsMax: 1,
  },
  {
    name: 'a joining node that must leave becomes draining',
    file: 'lifecycle',
    find: 'if (hasNoSlots)',
    replace: 'if (false)',
    rule: 'a newcomer owns nothing',
    scenarios: 'churn',
    runsMax: 40,
  },
  {
    name: 'a joining node does not believe others that a member is dead',
    file: 'cluster/membership/suspicions',
    find: "return this.#self.record.state === 'joining';",
    replace: 'return false;',
    // without this, the node would wait until its own dials to dead nodes fail, and so know of their death
    alsoEdit: { file: 'core/cluster/membership/membership', find: '&& this.#unmet.isWaitOver(now)', replace: '' },
    rule: 'a newcomer knows the dead',
    scenarios: 'single',
    runsMax: 40,
  },
  {
    name: 'a node becomes alive before the handover is complete',
    file: 'lifecycle',
    find: 'isPrepared || now >= this.#prepareDeadline',
    replace: 'true',
    rule: 'alive only when prepared',
    scenarios: 'single',
    runsMax: 5,
  },
  {
    name: 'a node that reaches no other founds a cluster',
    file: 'cluster/membership/founding',
    find: 'return this.#bootstrap || (this.#expectedCount === 1 && !this.#isRejected);',
    replace: 'return true;',
    rule: 'one cluster is founded',
    scenarios: 'churn',
    runsMax: 300,
    likelySeed: 109,
  },
  {
    name: 'a leaving node gives up its slots at once',
    file: 'cluster/placement',
    find: 'this.#table = finish(this.#build());',
    replace: 'this.#table = finish(this.#build({ hasLeft: isDraining }));',
    rule: 'a leaving node owns its slots',
    scenarios: 'churn',
    runsMax: 40,
    likelySeed: 18,
  },
  {
    name: 'a node reuses parts of an earlier table for other members',
    file: 'cluster/table/layout',
    find: 'layout(parameters, members, key) {',
    replace: 'layout(parameters, members, key) {\n        key = String(members.length);',
    rule: 'one table in the end',
    scenarios: 'churn',
    runsMax: 40,
    likelySeed: 31,
  },
  {
    name: 'a node serves only the slots that it gets in its first seconds',
    file: 'log/owner/takeover',
    find: 'this.#copies.serve(number);',
    replace: 'if (now - (this.firstServedAt ??= now) < 4_000) this.#copies.serve(number);',
    rule: 'one table in the end',
    scenarios: 'single',
    runsMax: 10,
  },
];
