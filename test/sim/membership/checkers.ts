/**
 * Checks the rules of the membership protocol: at every change in the view of any node, so that even a brief
 * violation is found; once a second; and in the end against the actual state of the simulated world.
 */

import { LIMITS } from '../../../lib/base/limits.js';
import type { MemberState } from '../../../lib/core/cluster/membership/types.js';
import type { NodeId } from '../../../lib/wire/ids.js';
import type { MemberRecord } from '../../../lib/wire/peer/membership.js';
import type { World } from '../world.js';
import type { Fault } from '../world-faults.js';
import { frameSize, type MemberListener, type MemberProgram, type SimFrame } from './member-program.js';

export type MembershipRule =
  | 'no resurrection'
  | 'incarnations grow'
  | 'one record for each version'
  | 'only the subject signs'
  | 'no healthy member removed'
  | 'never declares itself dead'
  | 'bounded'
  | 'converges'
  | 'stays converged'
  | 'same digest, same table'
  | 'joins are bundled'
  | 'a killed node is detected at once'
  | 'a silent node is detected in time'
  | 'few messages when nothing changes';

export interface MembershipViolation {
  readonly rule: MembershipRule;
  readonly time: number;
  readonly what: string;
}

/** The versions of one member that a node has had in its view. */
interface SeenVersions {
  /** The newest version. */
  generation: number;
  incarnation: number;
  /** The newest version that the node saw as dead. */
  deadGeneration: number;
  deadIncarnation: number;
  /** The newest version that the node saw as suspect. */
  suspectGeneration: number;
  suspectIncarnation: number;
}

/** Other nodes may wrongly declare a running member dead for this long after a fault that affected it. */
const FALSE_DEATH_ALLOWED_MS = 30_000;
/** A member whose stalls are shorter in total must not be declared dead. Just below `suspicionMinMs`. */
const STALL_TOLERATED_MS = 2_900;
/** A suspicion that began during a partition may time out up to this long after the partition ends. */
const SUSPICION_AFTER_HEAL_MS = 3_000;
/** Within this time, gossip tells all nodes that a member was declared dead. */
const GOSSIP_MS = 1_000;
/** A node must wait this long between two tables, so that several joins cause one rebuild. Just below `tableQuietMs`. */
const TABLE_INTERVAL_MIN_MS = 95;
const FRAME_BYTES_MAX = 64 * 1024;
/** A prober limits its own extra probes to 64 and those on behalf of others to 256. Its regular probes come on top. */
const PROBES_MAX = 400;
/** More would mostly repeat the first ones. */
const VIOLATIONS_MAX = 20;

export class Checkers implements MemberListener {
  readonly violations: MembershipViolation[] = [];
  /** How often each kind of event happened. */
  readonly counts = new Map<string, number>();
  /** Set later, because the world is created with these checkers. */
  world!: World;
  /** Program → what it has seen of each member. */
  readonly #views = new Map<object, Map<NodeId, SeenVersions>>();
  /** Member → when it was last declared dead because of a suspicion that may have begun during a partition. */
  readonly #oldSuspicionEnds = new Map<NodeId, number>();
  /** Version of a member → content of its record. */
  readonly #contents = new Map<string, string>();
  /** Program → its newest table. `urgent`: since then a member died or returned, so the next table may follow at once. */
  readonly #lastRebuild = new Map<object, { at: number; urgent: boolean; table: string }>();
  /** Network faults and the hosts that they affect (undefined: all). */
  readonly #networkFaults: readonly { from: number; until: number; hosts: ReadonlySet<number> | undefined }[];

  /** The id of two processes that run with the same key. Some rules do not apply to it. */
  readonly #sharedId: NodeId | undefined;
  /** When the partition of the profile `heals` ended. Later, only an older suspicion may get a running member declared dead. */
  healedAt = Number.POSITIVE_INFINITY;

  constructor(faults: readonly Fault[], baseLoss: number, sharedId?: NodeId) {
    this.#sharedId = sharedId;
    this.#networkFaults = faults.flatMap((fault) => networkFaultsOf(fault));
    if (baseLoss > 0) this.#networkFaults = [{ from: 0, until: Number.POSITIVE_INFINITY, hosts: undefined }];
  }

  program(host: number): MemberProgram | undefined {
    return this.world.hosts[host]?.process?.program as MemberProgram | undefined;
  }

  addViolation(rule: MembershipRule, what: string): void {
    if (this.violations.length < VIOLATIONS_MAX) this.violations.push({ rule, time: this.world.now, what });
  }

  count(what: string): void {
    this.counts.set(what, (this.counts.get(what) ?? 0) + 1);
  }

  onTransition(
    host: number,
    id: NodeId,
    from: MemberState | undefined,
    to: MemberState,
    record: MemberRecord,
    because: string,
  ): void {
    const program = this.program(host);
    // A node first adds itself to its view, before the world knows its process.
    if (!program) return;
    this.count(`${from ?? 'new'}→${to}`);
    // the two numbers after `host` only make the trace's hash depend on the transition
    this.world.trace.add(
      this.world.now,
      'note',
      host,
      record.incarnation,
      to.length,
      undefined,
      () => `${id} ${from}→${to} ${because}`,
    );
    if (id === program.id && (to === 'suspect' || to === 'failed' || to === 'forgotten'))
      this.addViolation('never declares itself dead', `host ${host} declares itself ${to}`);
    const seen = this.#seen(program, id);
    const isDead = to === 'failed' || to === 'left' || to === 'forgotten';
    if (isDead) {
      if (isNewer(record, seen.deadGeneration, seen.deadIncarnation)) {
        seen.deadGeneration = record.generation;
        seen.deadIncarnation = record.incarnation;
      }
      const last = this.#lastRebuild.get(program);
      if (last) last.urgent = true;
      if (to === 'failed') this.#checkFailure(host, id, record, because);
    } else {
      if (!isNewer(record, seen.deadGeneration, seen.deadIncarnation))
        this.addViolation(
          'no resurrection',
          `host ${host}: ${id} ${from}→${to} at ${record.generation}.${record.incarnation}`,
        );
      if (to === 'suspect') {
        seen.suspectGeneration = record.generation;
        seen.suspectIncarnation = record.incarnation;
      } else if (from === 'suspect' && !isNewer(record, seen.suspectGeneration, seen.suspectIncarnation))
        this.addViolation('no resurrection', `host ${host}: suspicion of ${id} ended without a refutation`);
      if (from === 'failed') {
        const last = this.#lastRebuild.get(program);
        if (last) last.urgent = true;
      }
    }
    this.#checkRecord(host, program, record);
  }

  onSend(host: number, frame: SimFrame): void {
    const { message } = frame;
    if (message.type !== 'news' && message.type !== 'sync' && message.type !== 'want') return;
    this.count(message.type);
    const size = frameSize(frame);
    if (size > FRAME_BYTES_MAX) this.addViolation('bounded', `host ${host} sends a frame of ${size} bytes`);
    if (message.type === 'news') {
      if (message.records.length > LIMITS.newsRecordsMax || message.claims.length > LIMITS.newsClaimsMax)
        this.addViolation(
          'bounded',
          `host ${host}: ${message.records.length} records, ${message.claims.length} claims in one frame`,
        );
    }
  }

  onTableBuilt(host: number): void {
    const program = this.program(host);
    if (!program) return;
    const last = this.#lastRebuild.get(program);
    const { now } = this.world;
    // a joining node has no slots yet, so it does not matter how often it rebuilds its table
    const intervalMinMs = program.membership.self.state === 'joining' ? 0 : TABLE_INTERVAL_MIN_MS;
    if (last && !last.urgent && now - last.at < intervalMinMs)
      this.addViolation(
        'joins are bundled',
        `host ${host} rebuilds its table ${(now - last.at).toFixed(1)} ms after the last time`,
      );
    this.#lastRebuild.set(program, { at: now, urgent: false, table: tableKey(program) });
    this.count('rebuild');
  }

  /** Another process with this node's id has a higher generation. */
  onSuperseded(host: number, exits: boolean): void {
    this.count(exits ? 'superseded' : 'started over');
    this.world.trace.add(this.world.now, 'note', host, host, exits ? 1 : 0, 'superseded');
  }

  /** Checks the rules that hold at any moment. */
  sample(): void {
    /** Digest → table. */
    const tables = new Map<string, string>();
    for (const host of this.world.hosts) {
      const program = this.program(host.index);
      if (!program) continue;
      const { membership } = program;
      for (const member of membership.members()) this.#checkRecord(host.index, program, member.record);
      const sizes = membership.sizes();
      const { members } = sizes;
      // queued news: at most a record and a claim for each member, and a claim for each forgotten one
      if (
        sizes.news > 2 * members + LIMITS.tombstonesMax ||
        sizes.suspects > members ||
        sizes.probes > PROBES_MAX ||
        sizes.links > this.world.hosts.length ||
        sizes.tombstones > LIMITS.tombstonesMax ||
        members > this.world.hosts.length
      )
        this.addViolation('bounded', `host ${host.index}: ${JSON.stringify(sizes)}`);
      const table = tableKey(program);
      const expected = tables.get(membership.digest());
      if (expected !== undefined && expected !== table)
        this.addViolation('same digest, same table', `host ${host.index}`);
      tables.set(membership.digest(), table);
    }
  }

  /** Why the views differ from each other or from the actual state of the world; undefined if they do not. */
  findDisagreement(): string | undefined {
    const running = new Map<NodeId, MemberProgram>();
    for (const host of this.world.hosts) {
      const program = this.program(host.index);
      if (!program) continue;
      if (running.has(program.id)) return `two processes run ${program.id}`;
      running.set(program.id, program);
    }
    let digest: string | undefined;
    for (const program of running.values()) {
      const { membership } = program;
      digest ??= membership.digest();
      if (membership.digest() !== digest) return `digests differ at ${program.id}`;
      let live = 0;
      for (const member of membership.members()) {
        const actual = running.get(member.id);
        const isDead = member.state === 'failed' || member.state === 'left';
        if (!actual && !isDead) return `${program.id} sees ${member.id} as ${member.state}, but it does not run`;
        if (!actual) continue;
        if (isDead) return `${program.id} sees ${member.id} as ${member.state}, but it runs`;
        if (member.state === 'suspect' || member.state === 'joining')
          return `${program.id} still sees ${member.id} as ${member.state}`;
        if (member.record.generation !== actual.generation)
          return `${program.id} knows another generation of ${member.id}`;
        live += 1;
      }
      if (live !== running.size) return `${program.id} sees ${live} of ${running.size} nodes`;
      const table = this.#lastRebuild.get(program)?.table;
      if (table !== tableKey(program)) return `${program.id} has a table that does not follow from its view`;
    }
    return undefined;
  }

  #seen(program: object, id: NodeId): SeenVersions {
    const view = this.#views.get(program) ?? new Map<NodeId, SeenVersions>();
    this.#views.set(program, view);
    const known = view.get(id);
    if (known) return known;
    const seen: SeenVersions = {
      generation: 0,
      incarnation: 0,
      deadGeneration: -1,
      deadIncarnation: -1,
      suspectGeneration: -1,
      suspectIncarnation: -1,
    };
    view.set(id, seen);
    return seen;
  }

  #checkRecord(host: number, program: MemberProgram, record: MemberRecord): void {
    const seen = this.#seen(program, record.id);
    if (
      record.generation < seen.generation ||
      (record.generation === seen.generation && record.incarnation < seen.incarnation)
    )
      this.addViolation(
        'incarnations grow',
        `host ${host}: ${record.id} went back to ${record.generation}.${record.incarnation}`,
      );
    seen.generation = record.generation;
    seen.incarnation = record.incarnation;
    const version = `${record.id}/${record.generation}/${record.incarnation}`;
    const content = `${record.state} ${record.url} ${record.weight} ${record.zone} ${record.signature.join()}`;
    const knownContent = this.#contents.get(version);
    if (record.id === this.#sharedId) return;
    if (knownContent !== undefined && knownContent !== content)
      this.addViolation('one record for each version', version);
    this.#contents.set(version, content);
    for (const other of this.world.hosts) {
      const subject = this.program(other.index);
      if (subject?.id !== record.id || subject.generation !== record.generation) continue;
      if (subject.membership.self.incarnation < record.incarnation)
        this.addViolation('only the subject signs', `${version} is unknown to its subject`);
    }
  }

  /** A node has declared a member dead. If the member still runs, a recent fault must justify that. */
  #checkFailure(host: number, id: NodeId, record: MemberRecord, because: string): void {
    const { now } = this.world;
    if (id === this.#sharedId) return;
    for (const subject of this.world.hosts) {
      const program = this.program(subject.index);
      if (program?.id !== id || program.generation !== record.generation) continue;
      this.count('running member failed');
      // A suspicion that began during a partition may time out just after it, and the news of the death then spreads.
      if (now < this.healedAt + SUSPICION_AFTER_HEAL_MS && because === 'no answer in time')
        this.#oldSuspicionEnds.set(id, now);
      const isOldSuspicion = now - (this.#oldSuspicionEnds.get(id) ?? Number.NEGATIVE_INFINITY) < GOSSIP_MS;
      if ((now < this.healedAt || isOldSuspicion) && this.#hadFault(subject.index, host, now)) return;
      this.addViolation('no healthy member removed', `host ${host} declares host ${subject.index} dead: ${because}`);
    }
  }

  /** Whether recent faults excuse host `observer` for declaring host `subject` dead. */
  #hadFault(subject: number, observer: number, now: number): boolean {
    // An observer that stalled reads claims late, so the subject's stalls count for that much longer.
    let lateMs = 0;
    for (const stall of this.world.stalls) if (stall.host === observer) lateMs += stall.until - stall.at;
    let stalledMs = 0;
    for (const stall of this.world.stalls)
      if (stall.host === subject && now - stall.until < FALSE_DEATH_ALLOWED_MS + lateMs)
        stalledMs += stall.until - stall.at;
    if (stalledMs > STALL_TOLERATED_MS) return true;
    return this.#networkFaults.some(
      ({ from, until, hosts }) =>
        from <= now && now - until < FALSE_DEATH_ALLOWED_MS && (!hosts || hosts.has(subject) || hosts.has(observer)),
    );
  }
}

function networkFaultsOf(fault: Fault): { from: number; until: number; hosts: ReadonlySet<number> | undefined }[] {
  const from = fault.at;
  switch (fault.kind) {
    case 'partition':
    case 'muffle':
      // affects all hosts: one that is cut off declares all others dead, and nodes that have just started may believe it
      return [{ from, until: from + fault.forMs, hosts: undefined }];
    case 'cut':
      return [{ from, until: from + fault.forMs, hosts: new Set([...fault.from, ...fault.to]) }];
    case 'clog':
      return [{ from, until: from + fault.forMs, hosts: new Set([fault.from, fault.to]) }];
    case 'loss':
    case 'delay':
      return [{ from, until: from + fault.forMs, hosts: new Set([fault.host]) }];
    default:
      return [];
  }
}

function isNewer(record: MemberRecord, generation: number, incarnation: number): boolean {
  return record.generation > generation || (record.generation === generation && record.incarnation > incarnation);
}

/** The members that a node's table is computed from, as text. Equal texts give equal tables. */
function tableKey(program: MemberProgram): string {
  return program.membership
    .provisioned()
    .map((m) => `${m.id}:${m.weight}:${m.zone}:${m.live}`)
    .join();
}
