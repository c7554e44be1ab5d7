/** The store behind one `usePresence` hook: the members of its channel, and the presence state that it sets for this user. */
import { type Client, HalodError, type Presence, type PresenceState, type Subscription } from 'halod/client';
import { RenderBatch } from './render-batch.js';
import { CONNECTED, NO_CHANNEL, subscribeWhenPossible, type ViewStatus, watchStatus } from './status.js';
import { ignore } from './view.js';

/** What `usePresence` returns. `S` is the type of each member's `state`. */
export interface SharedPresence<S> extends Omit<Presence, 'members'>, Omit<ViewStatus, 'status'> {
  /** The users, each with `info`, `state`, and the `states` of all tabs. The list is empty while the channel is not being read. */
  readonly members: readonly (Omit<Presence['members'][number], 'state' | 'states'> & {
    readonly state?: S;
    readonly states: readonly Partial<S>[];
  })[];
}

type Shown = Presence & Omit<ViewStatus, 'status'>;

const NO_READERS: Presence = { users: [], count: 0, members: [], anonymous: 0 };

/** The mounted hooks, in the order in which they last changed their state. */
const mounted = new Set<ViewedPresence>();

/** The JSON by which a binding notices that a state has changed, or undefined if the state has none. */
export function presenceJson(state: unknown): string | undefined {
  try {
    return JSON.stringify(state ?? {});
  } catch {
    return undefined;
  }
}

export class ViewedPresence {
  readonly #connect: () => Client;
  readonly #channel: string | null;
  readonly #initial: Shown;
  #client: Client | undefined;
  #subscription: Subscription | undefined;
  #batch: RenderBatch | undefined;
  #present: Shown;
  #wantedJson: string | undefined = '{}';
  /** The last state that the client has accepted. */
  #state: PresenceState = {};
  /** Why the wanted state was not accepted. */
  #refusal: Omit<ViewStatus, 'status'> | undefined;

  constructor(connect: () => Client, channel: string | null) {
    this.#connect = connect;
    this.#channel = channel;
    this.#initial = channel === null ? { ...NO_READERS, reason: NO_CHANNEL.reason! } : NO_READERS;
    this.#present = this.#initial;
  }

  readonly initial = (): Shown => this.#initial;

  readonly snapshot = (): Shown => this.#present;

  readonly listen = (listener: () => void): (() => void) => {
    const channel = this.#channel;
    if (channel === null) return ignore;
    let isMounted = true;
    let present = NO_READERS;
    let why: Omit<ViewStatus, 'status'> = {};
    const batch = new RenderBatch(() => {
      if (!isMounted) return;
      this.#present = { ...present, ...this.#refusal, ...why };
      listener();
    });
    this.#batch = batch;
    const report = ({ status, ...rest }: ViewStatus): void => {
      if (status === 'closed') present = NO_READERS;
      why = rest;
      batch.renderSoon();
    };
    const stopTrying = subscribeWhenPossible(() => {
      this.#client = this.#connect();
      const subscription = this.#client.subscribeOrThrow(channel, { presence: true });
      this.#subscription = subscription
        .on('presence', (newest) => {
          if (!subscription.closed) present = newest;
          batch.renderSoon();
        })
        .on('subscribed', () => report(CONNECTED))
        .on('message', ignore)
        .on('gap', ignore);
      watchStatus(this.#client, subscription, report);
      if (this.#wantedJson !== '{}') this.show(this.#wantedJson);
      return [this.#client, subscription];
    }, report);
    return () => {
      isMounted = false;
      stopTrying();
      // other subscriptions may keep the user in the channel
      if (this.#wantedJson !== '{}') this.show('{}');
      mounted.delete(this);
      this.#present = NO_READERS;
      this.#subscription?.close();
      this.#subscription = undefined;
    };
  };

  /** Takes the result of `presenceJson`. If the state is refused, the hook gets an `error`, and others keep seeing the last one. */
  show(json: string | undefined): void {
    this.#wantedJson = json;
    if (this.#subscription === undefined) return;
    const before = this.#refusal;
    try {
      if (json === undefined) throw new HalodError('bad-request', 'a presence state must be JSON');
      this.#replaceFields(JSON.parse(json));
      this.#refusal = undefined;
    } catch (error) {
      this.#refusal = { reason: (error as Error).message, error: error as Error };
    }
    if (this.#refusal?.reason !== before?.reason) this.#batch?.renderSoon();
  }

  /** A field that this hook no longer sets gets another hook's value, or is removed. */
  #replaceFields(state: PresenceState): void {
    const others = [...mounted].filter(
      (other) => other !== this && other.#channel === this.#channel && other.#client === this.#client,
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
