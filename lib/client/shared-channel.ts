/** The subscriptions of the application to one channel, which the client reads only once for all of them. */

import type { ChannelState, StateSource } from '../reader/channel-state.js';
import type { After, WireMessage } from '../wire/messages.js';
import type { Presence } from '../wire/queries.js';
import { CatchUp } from './catch-up.js';
import type { MembersChange } from './core/channel-members.js';
import type { ClientGap, ExportedChannel } from './core/ports.js';
import type { ChannelReader } from './core/reader.js';
import { type ClientCalls, type Subscribed, Subscription, type SubscriptionParent } from './subscription.js';

const UNCHANGED: MembersChange = { joined: [], updated: [], left: [] };

export class SharedChannel implements SubscriptionParent {
  readonly channel: string;
  presence: Presence | undefined;
  readonly #calls: ClientCalls;
  readonly #reader: ChannelReader;
  /** Each subscription, with its `CatchUp` if it has ever been behind. */
  readonly #subscriptions = new Map<Subscription, CatchUp | undefined>();
  /** Other clients see this one only while one of these is open. */
  readonly #usingPresence = new Set<Subscription>();
  /** The map that subscriptions with the option `state` share. `#state` fills it. */
  readonly #values = new Map<string, unknown>();
  #state: ChannelState | undefined;
  #pendingStateImport: Promise<void> | undefined;
  #lastSubscribed: Subscribed | undefined;
  /** The client has stopped reading the channel for these subscriptions. Later ones get a new `SharedChannel`. */
  #hasEnded = false;

  constructor(channel: string, calls: ClientCalls) {
    this.channel = channel;
    this.#calls = calls;
    this.#reader = calls.core.readers.get(channel)!;
  }

  /** Whether every subscription has a fixed start, and has the state if it asked for it. */
  get isActive(): boolean {
    if (!this.#state?.isLoaded && this.#subscriptionsWithState.length > 0) return false;
    return [...this.#subscriptions.values()].every((catchUp) => !catchUp || catchUp.isActive);
  }

  /**
   * The first subscription starts where the client's reader does. A later one may start elsewhere, and so may one that
   * `isIndependent`: a subscription to the user's own channel, whose reader also serves the client's listeners.
   */
  subscribe(
    after: After | undefined,
    {
      isIndependent,
      wantsState,
      usesPresence,
    }: { isIndependent?: boolean; usesPresence?: boolean; wantsState?: boolean | undefined } = {},
  ): Subscription {
    const values = wantsState ? this.#values : undefined;
    const subscription = new Subscription(this.channel, this, this.#calls, this.#reader, values);
    const startsWithReader = this.#subscriptions.size === 0 && !(isIndependent && after);
    const start = startsWithReader ? undefined : this.#separateStart(after);
    const catchUp = start === undefined ? undefined : new CatchUp(subscription, this.#calls, start);
    this.#subscriptions.set(subscription, catchUp);
    if (usesPresence) this.#usingPresence.add(subscription);
    if (wantsState && this.#reader.started) this.#loadState();
    // tell a later subscription what the earlier ones already know
    const subscribed = this.#lastSubscribed;
    if (!catchUp && subscribed && this.#calls.core.isFullySubscribed) {
      const position = subscription.position ?? subscribed.position;
      queueMicrotask(() => subscription.onSubscribed({ ...subscribed, position }));
    }
    const { presence } = this;
    if (presence) queueMicrotask(() => subscription.onMembers(UNCHANGED, presence));
    return subscription;
  }

  get #subscriptionsWithState(): Subscription[] {
    return [...this.#subscriptions.keys()].filter(({ state }) => state === this.#values);
  }

  /** Imports the code on first use. The reader must already be active, or it would miss messages that follow the state. */
  #loadState(): void {
    const isWanted = (): boolean => this.#subscriptionsWithState.some(({ closed }) => !closed);
    const source: StateSource = {
      readPage: (after) => this.#calls.client.history(this.channel, { after }),
      position: () => this.#calls.core.readers.get(this.channel)?.position,
      onLoaded: () => this.#calls.onActive(),
    };
    this.#pendingStateImport ??= this.#calls
      .load(() => import('../reader/channel-state.js'), isWanted)
      .then(
        ({ ChannelState }) => {
          this.#pendingStateImport = undefined;
          this.#state ??= new ChannelState(source, this.#values);
          this.#state.setSubscriptions(this.#subscriptionsWithState);
        },
        () => (this.#pendingStateImport = undefined),
      );
  }

  /** Where a later subscription begins; undefined if that is where the client's reader is. */
  #separateStart(after: After | undefined): After | undefined {
    const reader = this.#reader;
    if (after !== undefined && after !== 'now') return after;
    // the reader and this subscription both take their start from the client's options
    if (after === undefined && reader.hasDefaultStart && !reader.startsNow) return undefined;
    // a reader that began in the past, or that will resume after an interruption, brings messages from before `now`
    const isInterrupted = reader.started && !this.#calls.core.isFullySubscribed;
    return reader.startsNow && !isInterrupted ? undefined : 'now';
  }

  // calls from the client

  /** The reader begins elsewhere after all, so the subscriptions that relied on it catch up from `start` by themselves. */
  keepStart(start: After): void {
    for (const [subscription, catchUp] of this.#subscriptions)
      this.#subscriptions.set(subscription, catchUp ?? new CatchUp(subscription, this.#calls, start));
  }

  deliver(message: WireMessage): void {
    this.#state?.onMessage(message);
    for (const [subscription, catchUp] of this.#subscriptions) (catchUp ?? subscription).deliver(message);
  }

  onGap(gap: ClientGap, before: After): void {
    this.#state?.load();
    for (const [subscription, catchUp] of this.#subscriptions) (catchUp ?? subscription).onGap(gap, before);
  }

  onSubscribed(event: Subscribed): void {
    if (!this.#lastSubscribed && this.#calls.core.readers.chosen.has(this.channel))
      for (const catchUp of this.#subscriptions.values()) catchUp?.readFurther();
    this.#lastSubscribed = event;
    if (this.#subscriptionsWithState.length > 0) this.#loadState();
    for (const [subscription, catchUp] of this.#subscriptions) (catchUp ?? subscription).onSubscribed(event);
  }

  onMembers(change: MembersChange, presence: Presence): void {
    this.presence = presence;
    for (const subscription of this.#subscriptions.keys()) subscription.onMembers(change, presence);
  }

  /** If the channel itself has ended, subscriptions that are catching up or loading the state still get everything first. */
  end(error: Error | undefined, { hasChannelEnded = false, isReported = false }): void {
    this.#hasEnded = true;
    const endAll = (): void => {
      for (const [subscription, catchUp] of this.#subscriptions) {
        const end = (): void => subscription.end(error, isReported);
        if (hasChannelEnded && catchUp) catchUp.onEnd(end);
        else end();
      }
    };
    if (hasChannelEnded && (this.#pendingStateImport || this.#state))
      void Promise.resolve(this.#pendingStateImport)
        .then(() => this.#state?.loading)
        .then(endAll);
    else endAll();
  }

  // calls from subscriptions

  /** A subscription with too many unread messages stops receiving, so that it does not delay the others, and catches up later. */
  onFull(subscription: Subscription): void {
    const catchUp = this.#subscriptions.get(subscription);
    if (catchUp) return catchUp.fallBehind();
    const progress = this.#reader.export();
    this.#subscriptions.set(subscription, new CatchUp(subscription, this.#calls, progress.position, progress));
  }

  setPresence(subscription: Subscription, state: object): void {
    this.#calls.setPresence(state);
    this.#usingPresence.add(subscription);
  }

  endSubscription(subscription: Subscription, error?: Error): void {
    if (!this.#hasEnded) {
      this.#subscriptions.delete(subscription);
      if (this.#subscriptions.size === 0) this.#calls.stopReading();
      else {
        if (this.#usingPresence.delete(subscription) && this.#usingPresence.size === 0) {
          this.presence = undefined;
          this.#calls.stopPresence();
        }
        this.#calls.onActive();
      }
    }
    subscription.end(error);
  }

  /** Exports the subscription that is furthest behind. One without a listener or loop only counts if there is no other. */
  export(): ExportedChannel {
    return [...this.#subscriptions.keys()].reduce((a, b) => (b.lag > a.lag ? b : a)).export();
  }
}
