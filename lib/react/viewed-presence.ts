/** The store behind one `usePresence` hook: the members of its channel, and the presence state that it sets for this user. */
import type { Client, Presence, PresenceState, Subscription } from '../client/index.js';
import { RenderBatch } from './render-batch.js';
import { CONNECTED, NO_CHANNEL, subscribeWhenPossible, type ViewStatus, watchStatus } from './status.js';
import { ignore } from './view.js';

type Shown = Presence & Omit<ViewStatus, 'status'>;

const NO_READERS: Presence = { users: [], count: 0, members: [], anonymous: 0 };

/** The mounted hooks, in the order in which they last changed their state. */
const mounted = new Set<ViewedPresence>();

export class ViewedPresence {
  readonly #client: () => Client;
  readonly #channel: string | null;
  #subscription: Subscription | undefined;
  #present: Shown;
  #state: PresenceState = {};

  constructor(client: () => Client, channel: string | null) {
    this.#client = client;
    this.#channel = channel;
    this.#present = channel === null ? { ...NO_READERS, reason: NO_CHANNEL.reason! } : NO_READERS;
  }

  readonly snapshot = (): Shown => this.#present;

  readonly listen = (listener: () => void): (() => void) => {
    const channel = this.#channel;
    if (channel === null) return ignore;
    let isMounted = true;
    let present = NO_READERS;
    let why: Omit<ViewStatus, 'status'> = {};
    const batch = new RenderBatch(() => {
      if (!isMounted) return;
      this.#present = { ...present, ...why };
      listener();
    });
    const report = ({ status, ...rest }: ViewStatus): void => {
      if (status === 'closed') present = NO_READERS;
      why = rest;
      batch.renderSoon();
    };
    const stopTrying = subscribeWhenPossible(() => {
      const subscription = this.#client().subscribe(channel, { presence: true });
      this.#subscription = subscription
        .on('presence', (newest) => {
          if (!subscription.closed) present = newest;
          batch.renderSoon();
        })
        .on('subscribed', () => report(CONNECTED))
        .on('message', ignore)
        .on('gap', ignore);
      watchStatus(this.#client(), subscription, report);
      if (Object.keys(this.#state).length > 0) this.show(this.#state);
    }, report);
    return () => {
      isMounted = false;
      stopTrying();
      // other subscriptions may keep the user in the channel
      if (Object.keys(this.#state).length > 0) this.show({});
      mounted.delete(this);
      this.#present = NO_READERS;
      this.#subscription?.close();
    };
  };

  /** Replaces this hook's fields. A field that it no longer sets gets another hook's value, or is removed. */
  show(state: PresenceState): void {
    if (this.#channel === null) return;
    const others = [...mounted].filter(
      (other) => other !== this && other.#channel === this.#channel && other.#client() === this.#client(),
    );
    const remaining: PresenceState = Object.assign({}, ...others.map((other) => other.#state));
    const fallbackFields = Object.keys(this.#state).map((name) => [name, remaining[name]]);
    this.#subscription?.setPresence({ ...Object.fromEntries(fallbackFields), ...state });
    this.#state = state;
    // move this hook to the end
    mounted.delete(this);
    mounted.add(this);
  }
}
