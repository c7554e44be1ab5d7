/** The store behind one `usePresence` hook: the members of its channel, and the presence state that it sets for this user. */
import type { Client, Presence, PresenceState, Subscription } from '../client/index.js';
import { ignore } from './view.js';

const NO_READERS: Presence = { users: [], count: 0, members: [], anonymous: 0 };

/** The mounted hooks, in the order in which they last changed their state. */
const mounted = new Set<ViewedPresence>();

export class ViewedPresence {
  readonly #client: () => Client;
  readonly #channel: string;
  #subscription: Subscription | undefined;
  #present = NO_READERS;
  #state: PresenceState = {};

  constructor(client: () => Client, channel: string) {
    this.#client = client;
    this.#channel = channel;
  }

  readonly snapshot = (): Presence => this.#present;

  readonly listen = (listener: () => void): (() => void) => {
    const set = (present: Presence): void => {
      this.#present = present;
      listener();
    };
    const subscription = this.#client().subscribe(this.#channel, { presence: true });
    this.#subscription = subscription
      .on('presence', (present) => {
        if (!subscription.closed) set(present);
      })
      .on('close', () => set(NO_READERS))
      .on('message', ignore)
      .on('gap', ignore);
    return () => {
      // other subscriptions may keep the user in the channel
      if (Object.keys(this.#state).length > 0) this.show({});
      mounted.delete(this);
      subscription.close();
    };
  };

  /** Replaces this hook's fields. A field that it no longer sets gets another hook's value, or is removed. */
  show(state: PresenceState): void {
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
