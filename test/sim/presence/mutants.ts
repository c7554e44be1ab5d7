/**
 * Mutants of presence: copies of the product with a deliberate bug, made by editing the compiled code. The rule named for a
 * mutant must detect it within `runsMax` seeds.
 */
import type { Edit } from '../edited.js';
import type { PresenceViolation } from './run.js';
import type { PresenceProfile } from './scenario.js';

export interface PresenceMutant extends Edit {
  readonly name: string;
  readonly rule: PresenceViolation['rule'];
  readonly profile: PresenceProfile;
  readonly runsMax: number;
  /** A seed that has detected it before, and is tried first. */
  readonly likelySeed?: number;
}

export const PRESENCE_MUTANTS: readonly PresenceMutant[] = [
  {
    name: 'users of a lost node leave immediately',
    file: 'core/features/presence/times',
    find: 'lostMs: 3_000',
    replace: 'lostMs: 0',
    rule: 'flicker',
    profile: 'deaths',
    runsMax: 5,
  },
  {
    name: 'users of a lost node stay',
    file: 'core/features/presence/roster',
    find: 'this.#sources.delete(node);',
    replace: 'if (!this.#sources.delete(node) || true) return true;',
    rule: 'wrong list',
    profile: 'trouble',
    runsMax: 20,
    likelySeed: 9,
  },
  {
    name: 'a new owner does not wait for the reports of other nodes',
    file: 'core/features/presence/times',
    find: 'settleMs: 3_000',
    replace: 'settleMs: 0',
    rule: 'flicker',
    profile: 'deaths',
    runsMax: 20,
  },
  {
    name: 'nodes do not ask a new owner who is present',
    file: 'core/features/presence/roster-views',
    find: 'if (!view.hasMoved ||',
    replace: 'if (true ||',
    alsoEdit: {
      file: 'core/features/presence/roster-views',
      find: "this.#parts.send(owner, { type: 'watch', items })",
      replace: 'undefined',
    },
    rule: 'wrong list',
    profile: 'moves',
    runsMax: 10,
  },
  {
    name: 'a lost report of changes is not repaired',
    file: 'core/features/presence/roster',
    find: "if (this.#version !== '' && version !== this.#version)",
    replace: "if (this.#version !== '' && version === '')",
    alsoEdit: {
      file: 'core/features/presence/roster-views',
      find: 'else if (!view.onChanges(m))',
      replace: 'else if (!view.onChanges(m) && false)',
    },
    rule: 'wrong list',
    profile: 'trouble',
    runsMax: 40,
  },
  {
    name: 'a user with two tabs leaves when the first one is closed',
    file: 'core/features/presence/local-readers',
    find: 'return readers.length === 0;',
    replace: 'return true;',
    rule: 'wrong list',
    profile: 'trouble',
    runsMax: 20,
  },
  {
    name: 'a new owner does not repeat the events that the app has not accepted',
    file: 'core/features/presence/observer',
    find: 'if (observed.hasCompleteList)',
    replace: 'if (false)',
    rule: 'wrong events',
    profile: 'deaths',
    runsMax: 10,
  },
  {
    name: 'an event that the app has refused is dropped',
    file: 'core/features/presence/event-queue',
    find: 'OFFERS_MAX = 9',
    replace: 'OFFERS_MAX = 1',
    rule: 'wrong events',
    profile: 'moves',
    runsMax: 10,
  },
  {
    name: 'after a partition, the owner does not learn what the other side has told the app',
    file: 'core/features/presence/lost-slots',
    find: 'if (prepared === undefined)',
    replace: 'if (false)',
    rule: 'wrong picture',
    profile: 'trouble',
    runsMax: 200,
    likelySeed: 58,
  },
  {
    name: 'a new owner sends no snapshots',
    file: 'core/features/presence/observer',
    find: 'queue.addSnapshots(this.#toRepair);',
    replace: ';',
    rule: 'wrong picture',
    profile: 'outages',
    runsMax: 10,
  },
  {
    name: 'a node answers who is present before it knows the other nodes',
    file: 'core/features/presence/presence-queries',
    find: 'if (!this.#parts.lifecycle.hasJoined)',
    replace: 'if (false)',
    rule: 'wrong answer',
    profile: 'moves',
    runsMax: 10,
  },
];
