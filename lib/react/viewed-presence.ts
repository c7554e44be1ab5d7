/** The store behind one `usePresence` hook: the members of its channel, and the presence state that it sets for this user. */
import type { Client, Presence, PresenceState, Subscription } from '../client/index.js';
import { RenderBatch } from './render-batch.js';
import { NO_CHANNEL, type ViewStatus, watchStatus } from './status.js';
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
    if (this.#channel === null) return ignore;
    let present = NO_READERS;
    let why: Omit<ViewStatus, 'status'> = {};
    const batch = new RenderBatch(() => {
      if (this.#subscription !== subscription) return;
      this.#present = { ...present, ...why };
      listener();
    });
    const subscription = this.#client().subscribe(this.#channel, { presence: true });
    this.#subscription = subscription
      .on('presence', (newest) => {
        if (!subscription.closed) present = newest;
        batch.renderSoon();
      })
      .on('subscribed', () => {
        why = {};
        batch.renderSoon();
      })
      .on('message', ignore)
      .on('gap', ignore);
    watchStatus(this.#client(), subscription, ({ status, ...rest }) => {
      if (status === 'closed') present = NO_READERS;
      why = rest;
      batch.renderSoon();
    });
    return () => {
      // other subscriptions may keep the user in the channel
      if (Object.keys(this.#state).length > 0) this.show({});
      mounted.delete(this);
      this.#subscription = undefined;
      this.#present = NO_READERS;
      subscription.close();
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
