/** The rosters (user lists) that the clients and the observer of this node see. Asks their owners for them with `watch`. */

import type { NodeId } from '../../../wire/ids.js';
import type { PresenceMessage, WatchedChannel } from '../../../wire/peer/presence.js';
import type { FanOut } from '../../delivery/audience.js';
import { renewInSteps } from '../../runtime/renewals.js';
import { COST } from '../../runtime/slices.js';
import { entriesOf, visitInSteps } from '../../runtime/visit-in-steps.js';
import type { RosterReader } from './member-list.js';
import type { PresenceParts } from './parts.js';
import type { PresenceQueries } from './presence-queries.js';
import { RosterView } from './roster-view.js';
import { PRESENCE_TIMES } from './times.js';
import { NO_VERSION, type Viewer } from './types.js';

export class RosterViews {
  readonly #parts: PresenceParts;
  readonly #queries: Readonly<Record<Viewer, PresenceQueries>>;
  readonly #fanOut: FanOut;
  readonly #views = new Map<string, RosterView>();
  /** Views whose owner has not answered, when to ask the owner again, and how long the wait until then is. */
  readonly #unanswered = new Map<RosterView, { readonly askAgainAt: number; readonly waitMs: number }>();
  /** Views without a client. They are kept for a while, because a long-polling client comes back soon. */
  readonly #unused = new Set<RosterView>();

  constructor(parts: PresenceParts, queries: Readonly<Record<Viewer, PresenceQueries>>) {
    this.#parts = parts;
    this.#queries = queries;
    this.#fanOut = { slices: parts.slices, waitingBytes: 0 };
  }

  get isPending(): boolean {
    return this.#unanswered.size > 0;
  }

  watch(reader: RosterReader, knownVersion: string, viewer: Viewer): void {
    const view = this.#views.get(reader.channel) ?? new RosterView(reader.channel, this.#fanOut);
    this.#views.set(reader.channel, view);
    this.#unused.delete(view);
    view.add(reader, knownVersion, viewer);
    if (!this.#unanswered.has(view) && (view.version === NO_VERSION || this.#hasMoved(view))) this.#ask(view);
    this.#askNodesIfNeeded(view);
  }

  /** Checks a roster that may still lack users against a query to all nodes. If the query fails, new clients wait for a complete roster. */
  #askNodesIfNeeded(view: RosterView): void {
    const { now } = this.#parts.slices;
    for (const viewer of ['app', 'clients'] as const) {
      const list = view.listOf(viewer);
      if (!list?.beginCheckIfNeeded()) continue;
      this.#queries[viewer].ask(view.channel, (result) => void (result.ok && list.onNodesAnswered(result.value)), now);
    }
  }

  unwatch(reader: RosterReader): void {
    if (this.#views.size > 0) this.#views.get(reader.channel)?.remove(reader);
  }

  onMessage(from: NodeId, m: Extract<PresenceMessage, { type: 'roster' | 'roster-changed' }>): void {
    const view = this.#views.get(m.channel);
    if (view === undefined) return;
    const isFromOwner = this.#ownerOf(view) === from;
    // The first roster may come from any node: if this node will soon own the channel, it may not know the current owner yet.
    // A former owner's messages count until the new owner has sent its roster, because the former one may still emit events.
    if (!isFromOwner && view.owner !== undefined && view.owner !== from) return;
    if (m.type === 'roster') {
      view.owner = from;
      view.onRoster(m);
      if (isFromOwner) {
        view.hasMoved = false;
        this.#unanswered.delete(view);
      }
      this.#askNodesIfNeeded(view);
    } else if (!view.onChanges(m)) this.#ask(view);
  }

  /** Asks the new owners for the rosters of moved channels. Views for which no client or app waits are asked for later. */
  askNewOwners(): Iterable<number, void> {
    return visitInSteps(this.#views, (view) => {
      view.hasMoved = this.#hasMoved(view);
      if (!view.hasMoved || this.#onlyFollows(view)) return COST.check;
      this.#ask(view);
      return COST.channel;
    });
  }

  askIfMoved(channel: string): void {
    const view = this.#views.get(channel);
    if (view === undefined || this.#unanswered.has(view) || !this.#hasMoved(view)) return;
    if (this.#parts.slices.now >= view.askedAt + PRESENCE_TIMES.retryMs) this.#ask(view);
  }

  /** Call it when this node begins to serve the channel, because it has ignored its own requests until then. */
  askIfUnanswered(channel: string): void {
    const view = this.#views.get(channel);
    if (view !== undefined && this.#unanswered.has(view)) this.#ask(view);
  }

  /** Repeats the requests that were unanswered for too long at `dueAt`. The waits double, because the owner may just be busy. */
  askAgain(dueAt: number): Iterable<number, void> {
    return visitInSteps(entriesOf(this.#unanswered), ([view, request]) => {
      if (dueAt < request.askAgainAt) return COST.check;
      this.#ask(view, Math.min(2 * request.waitMs, PRESENCE_TIMES.renewMs));
      return COST.channel;
    });
  }

  /** Repeats the requests to the owners, and deletes views that have been unused since the last call. */
  renew(): Generator<number, void> {
    return renewInSteps<RosterView, WatchedChannel>(this.#views.values(), {
      cost: COST.update,
      visit: (view, add) => {
        const owner = this.#ownerOf(view);
        if (this.#unused.has(view)) {
          this.#unused.delete(view);
          this.#views.delete(view.channel);
          this.#unanswered.delete(view);
          if (owner !== undefined) this.#parts.send(owner, { type: 'unwatch', channel: view.channel });
          return;
        }
        if (view.isUnused) this.#unused.add(view);
        if (owner !== undefined) add(owner, view);
      },
      send: (owner, items) => this.#parts.send(owner, { type: 'watch', items }),
    });
  }

  #ownerOf(view: RosterView): NodeId | undefined {
    return this.#parts.placement.ownerOf(this.#parts.placement.slotOf(view.channel));
  }

  #hasMoved(view: RosterView): boolean {
    return view.hasMoved || this.#ownerOf(view) !== view.owner;
  }

  /** This node only keeps the roster in case it becomes the owner, so neither a client nor the app waits for it. */
  #onlyFollows(view: RosterView): boolean {
    return this.#ownerOf(view) !== this.#parts.self && !view.hasClients;
  }

  #ask(view: RosterView, waitMs: number = PRESENCE_TIMES.retryMs): void {
    const owner = this.#ownerOf(view);
    const { now } = this.#parts.slices;
    view.askedAt = now;
    // a follower waits for the next `follow` or renewal, because the repeats of all followers would flood a busy new owner
    if (this.#onlyFollows(view)) this.#unanswered.delete(view);
    else this.#unanswered.set(view, { askAgainAt: now + waitMs, waitMs });
    const { channel } = view;
    if (owner !== undefined) this.#parts.send(owner, { type: 'watch', items: [{ channel, version: NO_VERSION }] });
  }
}
