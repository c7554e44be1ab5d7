/**
 * Decides which retention applies on this node: the longest of all policies. A policy is the history limits that one
 * node's options ask for. After a start, the previous process's policies apply too, until those of all members are
 * known.
 */

import type { NodeOptions } from '../../../config/options.js';
import { isLive, type Member } from '../../../core/cluster/membership/types.js';
import type { Core } from '../../../core/core.js';
import type { OtherLimits } from '../../../core/log/storage/longest-limits.js';
import type { NodeId } from '../../../wire/ids.js';
import type { MemberPolicies, RetentionPolicy } from '../../../wire/peer/announcement.js';
import type { Disk } from '../../disk/disk.js';
import { describeExpiry, describeShortening, describeSmallerMemory } from '../../disk/drop-reports.js';
import { longestOptions, policyOf, type RetentionOptions } from '../../disk/policy.js';
import { ABSENT_MS_MAX, KnownPolicies, type KnownPolicy } from './known-policies.js';

/** The policy of history that comes from a backup, or from a directory without `retention.json`. */
const UNKNOWN_POLICY: RetentionPolicy = { digest: '', rules: null };

export interface ClusterRetentionPorts {
  readonly core: Core;
  readonly disk: Pick<Disk, 'retention' | 'restore' | 'ports' | 'recount'>;
  warn(text: string): void;
  notice(text: string): void;
}

export class ClusterRetention {
  readonly ownPolicy: RetentionPolicy;
  readonly #options: NodeOptions;
  readonly #ports: ClusterRetentionPorts;
  readonly #known: KnownPolicies;
  /** The policies that applied to the previous process. Emptied once those of all members are known. */
  #inherited: readonly RetentionPolicy[] = [];
  /** Until this time, even a lone node keeps `#inherited`. Null unless the history has logs of peers whose policies were not saved. */
  #awaitsMembersUntil: number | null = null;
  #applied: readonly RetentionPolicy[];
  /**
   * Whether the messages that the limits drop were certainly readable before. The journal also has messages that the
   * previous process had dropped already, so this is false while that process's limits are unknown.
   */
  #areDropsNew = true;
  #hasWarnedOfAbsent = false;

  constructor(options: NodeOptions, self: Omit<KnownPolicy, 'policy'>, ports: ClusterRetentionPorts) {
    this.ownPolicy = policyOf(options);
    this.#options = options;
    this.#ports = ports;
    this.#known = new KnownPolicies({ ...self, policy: this.ownPolicy });
    this.#applied = [this.ownPolicy];
  }

  /** Reads the journal under the limits with which it was written, so that it yields what the previous process held. */
  restore(now: number): void {
    const { core, disk } = this.#ports;
    const { saved, lastHeld } = disk.retention;
    if (saved !== null) this.#known.learn(saved, /* sender */ null, now);
    if (this.#options.data !== '')
      this.#inherited = (saved?.applied ?? [UNKNOWN_POLICY]).map((p) => this.#known.intern(p));
    this.#apply();
    if (lastHeld !== null) core.channels.limitChanges.setRanUntil(lastHeld.time);
    disk.restore(core, now);
    const members = disk.ports.savedMembership!.read();
    const hadPeers = (): boolean =>
      [...core.channels.store.logs()].some(({ writer }) => writer && writer.node !== core.id);
    if (saved === null && members !== null && hadPeers()) this.#awaitsMembersUntil = now + ABSENT_MS_MAX;
    if (core.channels.store.channelCount === 0) this.#inherited = [];
    if (this.#inherited.some(({ digest }) => digest === UNKNOWN_POLICY.digest)) this.#areDropsNew = false;
    this.#reportStart(now);
    const isAlone = this.#options.seeds.length + (members?.members.length ?? 0) + this.#known.others.length === 0;
    if (isAlone && this.#awaitsMembersUntil === null) this.#inherited = [];
    const hasChanged = this.#apply({ trimsAtOnce: true });
    if (hasChanged) disk.recount(core);
    this.#reportDropped();
  }

  policyOf(id: NodeId): RetentionPolicy | undefined {
    return this.#known.of(id);
  }

  export(now: number): MemberPolicies {
    return this.#known.export(now);
  }

  /** The retention that applies, as far as it is known. */
  get options(): RetentionOptions {
    return longestOptions(this.#options, this.#otherLimits().rules);
  }

  /** Call `update` next. */
  learn(announced: MemberPolicies, sender: NodeId, now: number): void {
    this.#known.learn(announced, sender, now);
  }

  /** Applies what is known of the members. Returns whether the set of applied policies has changed. */
  update(now: number): boolean {
    const { core } = this.#ports;
    const members = core.membership.members();
    const isServing = core.state === 'serving';
    this.#known.expire(members, /* isWaiting */ !isServing, now);
    const hasLivePeer = members.some((member) => member.id !== core.id && isLive(member));
    const awaitsMembers = !hasLivePeer && now < (this.#awaitsMembersUntil ?? 0);
    if (isServing && this.#known.hasPoliciesOf(members) && !awaitsMembers) this.#inherited = [];
    const hasChanged = this.#apply();
    if (isServing) this.#warnOfAbsent(members);
    this.#reportDropped();
    this.save(now);
    return hasChanged;
  }

  save(now: number): void {
    const { core, disk } = this.#ports;
    const { entries, bytes } = core.channels.store.sizes;
    disk.retention.write(
      { ...this.#known.export(), applied: this.#applied, historyMemory: this.#options.historyMemory },
      { time: Math.floor(core.clock.at(now)), entries, bytes },
    );
  }

  /** Returns whether the policies have changed. By default, shorter limits trim the history in later slices. */
  #apply({ trimsAtOnce = false } = {}): boolean {
    const policies = new Set([this.ownPolicy, ...this.#inherited, ...this.#known.others.map(({ policy }) => policy)]);
    if (policies.size === this.#applied.length && this.#applied.every((policy) => policies.has(policy))) return false;
    const before = JSON.stringify(this.#otherLimits());
    this.#applied = [...policies];
    const others = this.#otherLimits();
    const trimBudget = trimsAtOnce ? Number.POSITIVE_INFINITY : 0;
    if (JSON.stringify(others) !== before) this.#ports.core.channels.limitChanges.setOthers(others, trimBudget);
    return true;
  }

  #otherLimits(): OtherLimits {
    const others = this.#applied.filter((policy) => policy !== this.ownPolicy);
    return {
      rules: others.flatMap(({ rules }) => (rules === null ? [] : [rules])),
      hasUnknown: others.some(({ rules }) => rules === null),
    };
  }

  #reportStart(now: number): void {
    const { core, disk, warn, notice } = this.#ports;
    const { saved, lastHeld } = disk.retention;
    const { historyMemory } = this.#options;
    const found = core.channels.limitChanges.foundAtStart;
    if (found === null || lastHeld === null) return;
    // on a busy node, the oldest messages expire during every restart
    const report = found.expired > lastHeld.entries / 2 ? warn : notice;
    if (found.expired > 0) report(describeExpiry(found.expired, core.clock.at(now) - lastHeld.time));
    const evicted = lastHeld.entries - found.entries;
    if (found.isFull && evicted > 0 && saved !== null && historyMemory < saved.historyMemory)
      warn(describeSmallerMemory(evicted, historyMemory, saved.historyMemory));
  }

  /** Does nothing while the history is still being trimmed. */
  #reportDropped(): void {
    const dropped = this.#ports.core.channels.limitChanges.takeDropped();
    if (dropped === null) return;
    if (dropped.length > 0) this.#ports.warn(describeShortening(dropped, this.#areDropsNew));
    if (this.#inherited.length === 0 && !this.#otherLimits().hasUnknown) this.#areDropsNew = true;
  }

  /** Warns if other limits apply only because of absent members. member-settings.ts warns of live ones. */
  #warnOfAbsent(members: readonly Member[]): void {
    const { rules, hasUnknown } = this.#otherLimits();
    const live = members.filter(isLive);
    const agrees = ({ id }: Member): boolean => (this.#known.of(id) ?? this.ownPolicy) === this.ownPolicy;
    const isForAbsent = (rules.length > 0 || hasUnknown) && this.#known.hasPoliciesOf(live) && live.every(agrees);
    if (isForAbsent && !this.#hasWarnedOfAbsent)
      this.#ports.warn(
        'members that are away may have other history limits than this node; the longer ones apply until those members are back, or have been gone for 15 to 30 minutes',
      );
    this.#hasWarnedOfAbsent = isForAbsent;
  }
}
