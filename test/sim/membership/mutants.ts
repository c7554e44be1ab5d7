import type { MembershipProfile } from './scenario.js';

export interface MembershipMutant {
  readonly name: string;
  /** File of lib/core/cluster/membership, without extension. */
  readonly file: string;
  /** Must occur exactly once in the compiled file. */
  readonly find: string;
  readonly replace: string;
  /** The simulator must detect the mutant with one of the seeds from 1 to this. */
  readonly runsMax: number;
  /** The profile that detects it; default: all profiles in turn. */
  readonly profile?: MembershipProfile;
}

export const MEMBERSHIP_MUTANTS: readonly MembershipMutant[] = [
  {
    name: 'a node does not notice that it has stalled',
    file: 'membership',
    find: 'if (lateMs > this.#timing.lateMs)',
    replace: 'if (false)',
    runsMax: 50,
    profile: 'stalls',
  },
  {
    name: 'suspicions time out during a stall',
    file: 'suspicions',
    find: 'for (const entry of this.#view.suspects)\n            entry.suspicion?.extend(ms);\n        this.dueAt += ms;',
    replace: '',
    runsMax: 50,
    profile: 'stalls',
  },
  {
    name: 'a dead member returns with the same incarnation',
    file: 'view',
    find: 'if (entry.failed && compareVersions(entry.failed, entry.record) >= 0)\n        return',
    replace: 'if (entry.failed && compareVersions(entry.failed, entry.record) > 0)\n        return',
    runsMax: 50,
  },
  {
    name: 'older records replace newer ones',
    file: 'membership',
    find: 'if (knownVersion && compareVersions(record, knownVersion) <= 0)\n            return;',
    replace: 'if (known) { known.record = record; }',
    runsMax: 50,
  },
  {
    name: 'a higher incarnation wins over a higher generation',
    file: 'record',
    find: 'return a.generation - b.generation || a.incarnation - b.incarnation;',
    replace: 'return a.incarnation - b.incarnation || a.generation - b.generation;',
    runsMax: 100,
  },
  {
    name: 'a node forgets a dead member without telling the others',
    file: 'reaper',
    find: 'this.#view.forget(entry, version, now);\n        this.#gossip.addClaim(entry.id, now);',
    replace: 'this.#view.forget(entry, version, now);\n        this.#view.tombstones.delete(entry.id);',
    runsMax: 50,
    profile: 'deaths',
  },
  {
    name: 'forgotten members leave no tombstones',
    file: 'view',
    find: 'this.tombstones.set(id, tombstone);',
    replace: ';',
    runsMax: 100,
    profile: 'deaths',
  },
  {
    name: 'suspicions have no minimum time',
    file: 'suspicion',
    find: 'return Math.max(timeout.minMs, timeout.maxMs - (timeout.maxMs - timeout.minMs) * share);',
    replace: 'return Math.min(200, timeout.maxMs);',
    runsMax: 100,
    profile: 'stalls',
  },
  {
    name: 'confirmations do not shorten a suspicion',
    file: 'suspicion',
    find: 'return Math.max(timeout.minMs, timeout.maxMs - (timeout.maxMs - timeout.minMs) * share);',
    replace: 'return timeout.maxMs;',
    runsMax: 100,
  },
  {
    name: 'a node does not refute suspicions',
    file: 'own-record',
    find: "this.update({}, now, 'refuted a claim of another node');",
    replace: ';',
    runsMax: 50,
  },
  {
    name: 'a refutation does not raise the incarnation',
    file: 'own-record',
    find: 'incarnation: incarnation + 1, ...change',
    replace: 'incarnation: state === (change.state ?? state) ? incarnation : incarnation + 1, ...change',
    runsMax: 50,
  },
  {
    name: 'a node believes at once that a member is dead if another node says so',
    file: 'suspicions',
    find: 'if (suspicion.failedElsewhere && waitedMs >= this.#timing.refuteMs)',
    replace: 'if (suspicion.failedElsewhere)',
    runsMax: 100,
    profile: 'heals',
  },
  {
    name: 'a closed link does not cause a probe',
    file: 'membership',
    find: "else if (why === 'closed' && entry?.live)",
    replace: 'else if (false)',
    runsMax: 200,
  },
  {
    name: 'a node declares a member dead as soon as its link to it closes',
    file: 'membership',
    find: 'this.#prober.probeNow(entry, now, { linkClosed: true });',
    replace: "this.#suspicions.declareFailed(entry, entry.record, this.#self.id, now, 'closed');",
    runsMax: 100,
    profile: 'wires',
  },
  {
    name: 'no node dials dead members',
    file: 'reconnector',
    find: 'else\n            this.#dialLost(now);',
    replace: 'else ;',
    runsMax: 200,
    profile: 'heals',
  },
  {
    name: 'nodes do not compare their views',
    file: 'anti-entropy',
    find: 'if (peer === undefined)\n            return;',
    replace: 'return;',
    runsMax: 100,
  },
  {
    name: 'the digest of a view leaves out deaths',
    file: 'view',
    find: 'return failed ? combine(combine(hash, failed.generation), failed.incarnation + 1) : hash;',
    replace: 'return hash;',
    runsMax: 100,
  },
  {
    name: 'a node signs its record with a wrong state',
    file: 'own-record',
    find: 'return { ...record, signature: this.#keys.sign(signedBytes(cluster, record)) };',
    replace: "return { ...record, signature: this.#keys.sign(signedBytes(cluster, { ...record, state: 'alive' })) };",
    runsMax: 50,
  },
  {
    name: 'the table is rebuilt at every change',
    file: 'table-schedule',
    find: 'Math.min(now + this.#quietMs, this.#firstAt + this.#maxMs)',
    replace: 'now',
    runsMax: 100,
  },
  {
    name: 'the table does not change after a death',
    file: 'view',
    find: 'this.#events.onTableChange(true);',
    replace: ';',
    runsMax: 50,
  },
  {
    name: 'a node ignores a higher generation of itself',
    file: 'membership',
    find: 'this.#ports.onSuperseded(generation);',
    replace: 'this.#isStopped = false;',
    runsMax: 100,
    profile: 'twins',
  },
  {
    name: 'gossip is repeated forever',
    file: 'gossip',
    find: 'again.push([id, rounds - 1]);',
    replace: 'again.push([id, rounds]);',
    runsMax: 50,
  },
  {
    name: 'the number of records in a frame has no limit',
    file: 'gossip',
    find: 'if (taken.length >= max)',
    replace: 'if (false)',
    runsMax: 50,
    profile: 'crowd',
  },
];
