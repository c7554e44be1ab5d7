/** Reports to the owners of channels which clients read them on this node, but only while an owner asks for that with `track`. */
import type { NodeId } from '../../../wire/ids.js';
import type { TrackedChannel } from '../../../wire/peer/presence.js';
import { COST, COST_PER_SHARE } from '../../runtime/slices.js';
import { visitInSteps } from '../../runtime/visit-in-steps.js';
import { EndedReaders } from './ended-readers.js';
import { LocalReaders } from './local-readers.js';
import type { PresenceParts } from './parts.js';
import { PRESENCE_TIMES } from './times.js';
import { type ClientReader, type ConnectionEnd, NO_REPORT } from './types.js';

export class Reports {
  readonly #parts: PresenceParts;
  readonly #tracked = new Map<string, LocalReaders>();
  /** Connections that have just ended in untracked channels, in case an owner's `track` is on its way. */
  readonly #ended = new EndedReaders();
  /** Channels with changes to report, now or later. Invariant: these and `#unfinished` are all in `#tracked`. */
  readonly #changed = new Set<LocalReaders>();
  /** Channels whose report has further parts. They have a job of their own, so that small channels do not wait for them. */
  readonly #unfinished = new Set<LocalReaders>();
  readonly #sendChanged: (budget: number) => void;
  readonly #sendUnfinished: () => void;
  #tableChangedAt = Number.NEGATIVE_INFINITY;
  #lastVersion = 0;
  readonly #nextVersion = (): number => ++this.#lastVersion;

  constructor(parts: PresenceParts) {
    this.#parts = parts;
    this.#sendChanged = parts.slices.job(() => visitInSteps(this.#changed, (local) => this.#sendPart(local)));
    this.#sendUnfinished = parts.slices.job(() => this.#finishAll());
  }

  get isPending(): boolean {
    return this.#changed.size > 0;
  }

  isTracked(channel: string): boolean {
    return this.#tracked.has(channel);
  }

  onSubscribe(reader: ClientReader): void {
    const local = this.#tracked.get(reader.channel);
    if (local === undefined) return this.#ended.onSubscribe(reader);
    local.add(reader);
    this.#onChange(local);
  }

  onUnsubscribe(reader: ClientReader): void {
    const { self, backlog } = this.#parts;
    const local = this.#tracked.get(reader.channel);
    const remove = (): void => {
      local?.remove(reader);
      if (local !== undefined) this.#onChange(local);
    };
    // If this node owns the channel, a report that the user is on another node may wait in the backlog, and must be handled first.
    if (local?.owner === self && !backlog.isEmpty) backlog.addStep(remove, COST.item, 0);
    else remove();
  }

  onDisconnect(reader: ClientReader, end: ConnectionEnd, now: number): void {
    const local = this.#tracked.get(reader.channel);
    if (local === undefined)
      return this.#ended.add(reader.channel, this.#parts.states.describe(reader.session.user, [reader]), now);
    local.onDisconnect(reader, now, end);
    this.#onChange(local);
  }

  onStateChange(channel: string, user: string): void {
    const local = this.#tracked.get(channel);
    local?.onStateChange(user);
    if (local !== undefined) this.#onChange(local);
  }

  #onChange(local: LocalReaders): void {
    this.#changed.add(local);
    this.#parts.onChange();
  }

  /** The owner of the channel asks who reads it here. `version` is that of the last report that the owner has. */
  onTrack(from: NodeId, { channel, version }: TrackedChannel): void {
    const { placement, feeds, states, send, slices } = this.#parts;
    // a former owner that still asks must not divert the reports from the new one
    if (placement.ownerOf(placement.slotOf(channel)) !== from) return;
    let local = this.#tracked.get(channel);
    if (local === undefined) {
      local = new LocalReaders(channel, feeds.readersOf(channel), states, this.#nextVersion);
      this.#tracked.set(channel, local);
      for (const ended of this.#ended.take(channel, slices.now)) local.addEnded(ended);
      if (local.hasLeaving) this.#changed.add(local);
    }
    // A user between two long-polls may send the next one to another node, which a new owner only hears of with that poll.
    // So this node goes on reporting such users until the new owner has had time to hear from all nodes.
    if (version === NO_REPORT) local.keepLeavingUntil(this.#tableChangedAt + PRESENCE_TIMES.settleMs);
    local.trackFor(from, slices.now + PRESENCE_TIMES.ttlMs);
    local.syncOwner(version, send);
    this.#scheduleIfUnfinished(local);
  }

  onTable(now: number): void {
    this.#tableChangedAt = now;
  }

  keepLeavingUntil(until: number): void {
    for (const local of this.#changed) local.keepLeavingUntil(until);
  }

  /** Reports do not wait in the backlog, because the owner would meanwhile treat a user who has moved here as gone. */
  sendChanges(): void {
    this.#sendChanged(COST_PER_SHARE);
  }

  expire(now: number): Iterable<number, void> {
    for (const [channel, local] of this.#tracked) {
      if (local.isTrackedAt(now)) continue;
      this.#tracked.delete(channel);
      this.#changed.delete(local);
      this.#unfinished.delete(local);
    }
    return this.#ended.expire(now);
  }

  /** Returns the cost. */
  #sendPart(local: LocalReaders): number {
    const { self, slices, backlog, send, handleOwnMessages } = this.#parts;
    // as in `onUnsubscribe`, a user's departure from the owner's own node must not overtake the reports in its backlog
    const now = local.owner === self ? backlog.handledUpTo : slices.now;
    if (local.hasOverdueUser(now)) this.#reportIfUnsettled(local.owner);
    const users = local.report(now, send);
    if (!local.hasLeaving) this.#changed.delete(local);
    this.#scheduleIfUnfinished(local);
    handleOwnMessages();
    return (local.hasLeaving ? COST.check : COST.channel) + COST.item * users;
  }

  /**
   * While members change or this node is out of touch, clients are moved, refused or kept waiting, and may back off for
   * seconds. The owner must not conclude that such a user has left, and only this node knows that the user has not
   * unsubscribed.
   */
  #reportIfUnsettled(owner: NodeId): void {
    const { self, slices, placement, health, network } = this.#parts;
    const calmMs = slices.now - Math.max(this.#tableChangedAt, health.lease.lapsedAt);
    if (placement.nextTable === null && calmMs >= PRESENCE_TIMES.recentFaultMs) return;
    if (owner === self) network.onFault(slices.now);
    else network.sendFault(owner);
  }

  #scheduleIfUnfinished(local: LocalReaders): void {
    if (!local.hasWork) return;
    this.#unfinished.add(local);
    this.#sendUnfinished();
  }

  *#finishAll(): Generator<number, void> {
    for (const local of this.#unfinished) {
      this.#unfinished.delete(local);
      yield this.#sendPart(local);
    }
  }
}
