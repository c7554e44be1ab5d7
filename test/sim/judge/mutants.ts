/** Deliberate bugs in how the core keeps what is gone away, how an owner learns that it is replaced, and how clients get on after a fault. */
import { claimsInPartition } from './claims-in-partition.js';
import { GROUP_MUTANTS } from './group-mutants.js';
import { MISSED_EDIT } from './missed-edit.js';
import { inLog, type JudgeMutant } from './mutant.js';

export const JUDGE_MUTANTS: readonly JudgeMutant[] = [
  {
    name: 'a new deployment gets no copies of its own',
    edit: { file: 'core/cluster/table/deployments', find: 'size < live.length', replace: 'false' },
    profile: 'deploy',
    seeds: [3],
    rule: 'nothing-lost',
  },
  {
    name: 'newcomers get no copies of their own',
    edit: { file: 'core/cluster/table/deployments', find: 'newcomers >= sixth', replace: 'false' },
    profile: 'unlabelled',
    seeds: [3],
    rule: 'nothing-lost',
  },
  {
    name: 'commits stop waiting for a slow deployment',
    edit: inLog(
      'replication/other-zones',
      'peers.get(id)?.isLive',
      'peers.get(id)?.isLive && peers.get(id).isPrompt(now, 100)',
    ),
    profile: 'deploy',
    seeds: [241],
    rule: 'nothing-lost',
  },
  {
    name: 'the silent nodes of a failed deploy stay members',
    edit: {
      file: 'core/deploys',
      find: "return members.some((m) => m.state !== 'left'",
      replace: "return [].some((m) => m.state !== 'left'",
    },
    profile: 'deploy',
    seeds: [2],
  },
  {
    name: 'both sides of a partition grant claims',
    edit: inLog('health', "this.#peers.claimDoubt?.(now) ?? 'none'", "'none'"),
    rule: 'one-winner',
    scripted: [claimsInPartition(4, 2, 0)],
  },
  {
    name: 'a side grants claims once it has forgotten the other',
    edit: { file: 'core/cluster/absent-members', find: 'earlier !== undefined && this.#isInDoubt', replace: 'false' },
    rule: 'one-winner',
    scripted: [claimsInPartition(4, 2, 17 * 60_000)],
  },
  {
    name: 'a lease never lapses',
    edit: inLog('replication/lease', 'return now - this.#confirmedAt >= ms &&', 'return false &&'),
    seeds: [4, 41],
  },
  {
    name: 'the ids of a channel stay taken after it was cleared',
    edit: {
      ...inLog('storage/entries', '(entry.stamp > clearedStamp || entry.isDeletion)', 'true'),
      alsoEdit: inLog('storage/deduplicator', 'return clearedStamp === 0 ?', 'return true ?'),
    },
    seeds: [37, 39, 49],
  },
  {
    name: 'an owner without a lease still answers reads',
    edit: {
      ...inLog('channels', '!this.lease.isHeld || this.#owner.isPaused', 'false'),
      alsoEdit: {
        file: 'core/delivery/history/local-reads',
        find: 'this.#channels.health.lease.isValid(now)',
        replace: 'true',
      },
    },
    seeds: [3, 41],
  },
  {
    name: 'requests that waited through a stall are applied',
    edit: inLog('replication/lease', 'now < this.#refusalsEndAt(now) || this.#isGivenUp(now)', 'false'),
    seeds: [91, 143],
  },
  {
    name: 'a node that has missed removed entries keeps the older ones',
    edit: {
      ...inLog('replication/gone', 'hasMissed = true;', ''),
      alsoEdit: inLog('storage/store', '!slot.hasSeen(entry)', 'false'),
    },
    rule: 'gone-is-gone',
    scripted: MISSED_EDIT,
  },
  {
    name: 'a clearing is not passed on once its entry is removed',
    edit: inLog('replication/gone', 'clearedStamp: removedClearing', 'clearedStamp: 0'),
    seeds: [39, 53],
  },
  {
    name: 'a slot summary is ignored',
    edit: inLog('replication/gone', 'if (missed.length > 0) {', 'if (false) {'),
    seeds: [6842, 7624, 13509],
    isRare: true,
  },
  {
    name: 'a slot summary also removes the values that its sender keeps',
    edit: inLog('storage/keys/slot-summary', '!this.#survivors.has(summaryName(entry.channel, key))', 'true'),
    seeds: [72],
  },
  {
    name: 'a slot summary also removes entries that its sender has never had',
    edit: inLog('storage/keys/slot-summary', 'wasSeen && ', ''),
    seeds: [72],
  },
  {
    name: 'a backup includes slots that the node has handed over',
    edit: inLog('channels', '!this.copies.hasHandedOver(slot)', 'true'),
    seeds: [2, 7],
  },
  {
    name: 'a former holder keeps its slots',
    edit: inLog('replication/former-slots', 'if (!this.#isDue(slot))', 'if (true)'),
    seeds: [38],
  },
  {
    name: 'a journal with deleted text is not compacted',
    edit: inLog('journal/compaction', 'if (hasDeleted || ', 'if ('),
    seeds: [11, 12],
  },
  {
    name: 'the key of a missing user is removed for good',
    edit: inLog('owner/key-upkeep', "presence === 'left' || isWhole", 'true'),
    seeds: [58],
  },
  {
    name: 'the key of a user who has left is only hidden',
    edit: inLog('owner/key-upkeep', "presence === 'left' || isWhole", 'false'),
    seeds: [7, 9],
  },
  {
    name: 'what an owner decides about a key outranks newer values',
    edit: inLog('owner/key-upkeep', 'versionAfter(version, this.#ports.timeAt(this.#now), change)', 'undefined'),
    seeds: [33, 42],
  },
  {
    name: 'an owner reports on a stamp before its entries are committed',
    edit: { file: 'core/features/patterns/scans', find: 'uncommittedFrom <= pull.closed', replace: 'false' },
    seeds: [20],
  },
  {
    name: 'an outbox sends the messages of every user',
    edit: { file: 'client/core/outbox', find: 'userOf(saved) !== c.user', replace: 'false' },
    seeds: [20],
  },
  {
    name: 'an outbox sends in the order in which the storage lists its keys',
    edit: { file: 'client/core/outbox', find: 'numberOf(a) - numberOf(b) || (a < b ? -1 : 1)', replace: '0' },
    seeds: [5],
  },
  {
    name: 'keys do not expire',
    edit: inLog('owner/key-upkeep', 'yield* this.#removeExpired(ofChannel);', ';'),
    seeds: [32, 51],
  },
  {
    name: 'a new copy gets no values that have left the history',
    edit: inLog('replication/slot-copy', 'store.keys.keepsIn(slot.number)', 'false'),
    seeds: [2, 7],
  },
  {
    name: 'a node that is cut off keeps its clients',
    edit: { file: 'core/clients/reachability', find: 'slices.start(this.#scan(now));', replace: ';' },
    profile: 'progress',
    rule: 'served-soon',
    seeds: [2, 48],
  },
  {
    name: 'a publisher waits for earlier messages that are lost',
    edit: {
      file: 'client/core/publish-sender',
      find: 'now - publish.stuckSince >= TIMEOUTS.missingEarlierMs',
      replace: 'false',
    },
    profile: 'progress',
    rule: 'answered-soon',
    seeds: [1, 79],
  },
  {
    name: 'patterns do not go round a broken link',
    edit: { file: 'core/features/patterns/relay', find: '!network.isUnreachable(to)', replace: 'true' },
    profile: 'progress',
    rule: 'served-soon',
    seeds: [3, 67],
  },
  {
    name: 'each node that returns causes a gap',
    edit: { file: 'core/log/faults/pattern-gaps', find: 'evidence.hasWitnesses && areHolders', replace: 'false' },
    profile: 'progress',
    rule: 'gap-has-cause',
    seeds: [2],
  },
  {
    name: 'patterns are not told that journals have lost their ends',
    edit: { file: 'core/features/patterns/rollbacks', find: 'this.#slack > 0 ||', replace: 'true ||' },
    profile: 'progress',
    rule: 'rollback-is-noticed',
    seeds: [1, 41],
  },
  {
    name: 'a new reader gets the entries of a split at their late places',
    edit: { file: 'core/features/patterns/late-places', find: 'if (knownAt <= limit)', replace: 'if (false)' },
    profile: 'progress',
    rule: 'in-order',
    seeds: [30, 62],
  },
  ...GROUP_MUTANTS,
];
