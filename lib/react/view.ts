/** What components show of a channel, as a store for `useSyncExternalStore`. It is subscribed while any of those components is mounted. */
import type { Client } from '../client/index.js';

export interface ViewStatus {
  /** `closed`: nothing more follows, because the channel has ended or because of `error`, such as missing access. */
  readonly status: 'connecting' | 'connected' | 'closed';
  readonly error?: Error;
}

/** What a view needs of a subscription to a channel or to a pattern. */
interface ViewedSubscription {
  readonly position: string | undefined;
  on(event: 'error', listener: (error: Error) => void): this;
  on(event: 'close', listener: () => void): this;
  close(): void;
}

export interface ViewSource {
  /** A channel's name, or a pattern's `match`. */
  readonly channel: string;
  client(): Client;
  onShownChange(isShown: boolean): void;
}

export abstract class View<Shown extends ViewStatus> {
  /** The view before anything has arrived, which is also what a server renders. */
  abstract readonly initial: Shown;
  protected readonly source: ViewSource;
  readonly #listeners = new Set<() => void>();
  #shown: Shown | undefined;
  #subscription: ViewedSubscription | undefined;
  /** Where to continue when the channel is shown again. */
  #position: string | undefined;
  #isRenderDue = false;

  constructor(source: ViewSource) {
    this.source = source;
  }

  /** `after` is undefined the first time. */
  protected abstract subscribe(after: string | undefined): ViewedSubscription;
  /** Calls `set` with everything that has arrived. */
  protected abstract render(): void;

  readonly snapshot = (): Shown => this.#shown ?? this.initial;

  readonly listen = (listener: () => void): (() => void) => {
    this.#listeners.add(listener);
    this.source.onShownChange(true);
    if (this.#subscription === undefined) this.#open();
    return () => {
      this.#listeners.delete(listener);
      // not immediately, because StrictMode and hot reload unmount and mount again in the same turn
      setTimeout(() => {
        if (this.#listeners.size === 0) this.#close();
      });
    };
  };

  /** Renders all changes of one turn together. */
  protected renderSoon(): void {
    if (this.#isRenderDue) return;
    this.#isRenderDue = true;
    queueMicrotask(() => {
      this.#isRenderDue = false;
      this.render();
    });
  }

  protected set(change: Partial<Shown> | Partial<ViewStatus>): void {
    this.#shown = { ...this.snapshot(), ...change };
    for (const listener of this.#listeners) listener();
  }

  #open(): void {
    const client = this.source.client();
    const subscription = this.subscribe(this.#position);
    this.#subscription = subscription;
    // `<Activity>` can show a component again, which then still has its previous view
    if (this.#shown) {
      const { error: _, ...shown } = this.#shown;
      this.#shown = shown as Shown;
      this.set({ status: 'connecting' });
    }
    const onState = (): void => {
      if (client.state.state === 'connecting') this.set({ status: 'connecting' });
    };
    client.on('state', onState);
    subscription
      .on('error', (error) => this.set({ error }))
      .on('close', () => {
        client.off('state', onState);
        if (this.#subscription === subscription) this.set({ status: 'closed' });
      });
  }

  #close(): void {
    this.source.onShownChange(false);
    const subscription = this.#subscription;
    if (subscription === undefined) return;
    this.#subscription = undefined;
    this.#position = subscription.position;
    subscription.close();
  }
}

/** A listener for events that a hook does not need. Without one, the subscription would buffer messages, and warn of gaps. */
export function ignore(): void {}
