/** The groups that this node owns. A group is in memory only while it is used, and is read from its storage at the next call. */

import { HalodError } from '../../../base/errors.js';
import { STAMPS_PER_MS } from '../../../wire/entry/entry-bytes.js';
import type { NodeId } from '../../../wire/ids.js';
import type { ChannelChoice, PatternMessage, PatternMessageOf } from '../../../wire/peer/patterns.js';
import { placeAfter } from '../../../wire/position/pattern-position.js';
import type { LoneStart } from '../../cluster/lone-start.js';
import type { PatternReads } from '../patterns/reads.js';
import type { PatternReply } from '../patterns/requests.js';
import { Selection } from '../patterns/selection.js';
import { attemptSettingsOf } from './attempts.js';
import { Group, type GroupParts, NO_STATUS, settingsInAnswer } from './group.js';
import type { GroupHolds } from './holds.js';
import { mismatchOf } from './names.js';
import { emptyLedger } from './saved-ledger.js';
import { GroupStorage } from './storage.js';

/** Groups check this often for leases and waits that have ended. */
const CHECK_MS = 100;
const IDLE_MS = 60_000;
const DEFAULT_LEASE_MS = 30_000;

interface GroupsParts extends GroupParts {
  readonly groupHolds: GroupHolds;
  readonly loneStart: Pick<LoneStart, 'awaitsHistory'>;
}

export class Groups {
  readonly #parts: GroupsParts;
  readonly #reads: PatternReads;
  readonly #groups = new Map<string, Group>();
  /** Since when this node could have loaded any group that it owns, and has dropped none; null if it cannot now. */
  #readySince: number | null = null;

  constructor(parts: GroupsParts, reads: PatternReads) {
    this.#parts = parts;
    this.#reads = reads;
    const hasGroups = (): boolean => this.#groups.size > 0;
    parts.timers.every(CHECK_MS, () => this.#check(), hasGroups);
  }

  onRequest(request: Extract<PatternMessage, { group: string }>, reply: PatternReply): void {
    const parts = this.#parts;
    const { group: name } = request;
    const storage = new GroupStorage(parts, name);
    // A change may have waited in the link during a partition. If its caller is still waiting, the other node sends it again.
    const isChange = request.type === 'group-put' || request.type === 'group-delete';
    if (!storage.isOwned || (isChange && parts.health.mayBeOutdatedFrom(reply.to, parts.slices.now)))
      return reply.refuse();
    if (request.type === 'group-put') return this.#put(request, storage, reply);
    const group = this.#load(name, storage);
    const isFromWorker = request.type === 'group-next' || request.type === 'group-ack';
    // a worker would create the group again, although it may be about to arrive
    if (group === null && isFromWorker && parts.loneStart.awaitsHistory(parts.slices.now)) return reply.refuse();
    if (group === null) return reply.refuse(notFound(name));
    if (request.type !== 'group-delete') return group.onRequest(request, reply);
    const { settings } = storage.read()!;
    group.end(notFound(name).toBody());
    parts.channels.store.lone.onGroupDeleted(name);
    storage.write({ settings: null, ledger: null }, ({ ok }) => {
      if (!ok) return reply.refuse();
      parts.groupHolds.announce(name);
      reply.send({ type: 'group-answer', ...settings, ...NO_STATUS, items: [] });
    });
  }

  #put(
    { group, choice, leaseMs, after: present, whenFull, retries, since }: PatternMessageOf<'group-put'>,
    storage: GroupStorage,
    reply: PatternReply,
  ): void {
    const existing = storage.read();
    const mismatch = existing && mismatchOf(group, existing.settings.choice, choice);
    if (mismatch !== null) return reply.refuse(mismatch);
    const old = existing?.settings ?? { choice, leaseMs: DEFAULT_LEASE_MS };
    const settings = {
      ...old,
      ...(leaseMs > 0 && { leaseMs }),
      ...(whenFull && { whenFull }),
      ...attemptSettingsOf(retries),
    };
    // what precedes a deletion was handled or given up, and a read from before the cluster's start would get a gap
    const earliest = Math.max(
      Math.min(since ?? present.stamp, this.#neededAfter(group, choice)),
      storage.beforeDeletion,
      this.#parts.clock.beganAt * STAMPS_PER_MS,
    );
    const after = earliest < present.stamp ? placeAfter(earliest) : present;
    const running = this.#groups.get(group);
    const isRunning = running?.isCurrent;
    const answer = (isHeld: boolean): void =>
      isHeld
        ? reply.send({ type: 'group-answer', ...settingsInAnswer(settings), ...NO_STATUS, items: [] })
        : reply.refuse();
    // equal settings are written again too, because the first write may not be committed yet
    storage.write({ ...(existing === null && { ledger: emptyLedger(after) }), settings }, (result) => {
      if (result.ok) this.#parts.groupHolds.announce(group, answer);
      else reply.refuse(result.code === 'keys-full' ? result : undefined);
    });
    const isCreated = existing === null && storage.read() !== null;
    if (isCreated) this.#parts.channels.store.lone.onGroupCreated(group, new Selection(choice), after.stamp);
    if (isRunning) running.onSettingsWritten();
  }

  /**
   * A group that is not stored here may still have a hold, if all holders of its channel are away or lost. If it is
   * created again, it must begin where that hold does, or it would skip its waiting jobs. Infinity without such a hold.
   */
  #neededAfter(group: string, choice: ChannelChoice): number {
    const backlog = [...this.#parts.channels.store.holds.backlogs].find(({ hold }) => hold.group === group);
    const isSameGroup = backlog !== undefined && mismatchOf(group, backlog.hold.choice, choice) === null;
    return isSameGroup ? backlog.oldestStamp - 1 : Number.POSITIVE_INFINITY;
  }

  #load(name: string, storage: GroupStorage): Group | null {
    const known = this.#groups.get(name);
    if (known?.isCurrent) return known;
    known?.end();
    const saved = storage.read();
    if (saved === null) return null;
    const group = new Group(this.#parts, this.#reads, name, storage, saved, known ? 0 : this.#measureReadyMs());
    this.#groups.set(name, group);
    return group;
  }

  /** Returns for how long this node has been ready. In that time, no node has renewed a lease of its unloaded groups. */
  #measureReadyMs(): number {
    const { channels, slices } = this.#parts;
    const changedAt = Math.max(channels.copies.changedAt, channels.lease.lapsedAt);
    if (!channels.areAllReadable(slices.now)) this.#readySince = null;
    else if (this.#readySince === null || this.#readySince <= changedAt) this.#readySince = slices.now;
    return slices.now - (this.#readySince ?? slices.now);
  }

  /** Drops the groups that are idle, or that another node may own by now. */
  dropOutdated(): void {
    for (const [name, group] of this.#groups) {
      if (group.isCurrent && !group.isIdleFor(IDLE_MS)) continue;
      group.end();
      this.#groups.delete(name);
      this.#readySince = null;
    }
  }

  onPeerReset(peer: NodeId): void {
    for (const group of this.#groups.values()) group.onPeerReset(peer);
  }

  #check(): void {
    this.dropOutdated();
    if (this.#parts.channels.store.holds.hasGroups) this.#measureReadyMs();
    for (const group of this.#groups.values()) group.onTick();
  }
}

function notFound(group: string): HalodError {
  return new HalodError('not-found', `there is no group ${group}; create it with PUT /v1/groups/${group}`);
}
