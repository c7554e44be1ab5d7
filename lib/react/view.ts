/** What components show of a channel, as a store for `useSyncExternalStore`. It is subscribed while any of those components is mounted. */
import { type Client, HalodError } from 'halod/client';
import { RenderBatch } from './render-batch.js';
import {
  NO_CHANNEL,
  STARTING,
  subscribeWhenPossible,
  type ViewedSubscription,
  type ViewStatus,
  watchStatus,
} from './status.js';

export interface ViewSource {
  /** A channel's name, or a pattern's `match`. With null, the view stays empty, and does not connect. */
  readonly channel: string | null;
  client(): Client;
  onShownChange(isShown: boolean): void;
}

export abstract class View<Shown> {
  protected readonly source: ViewSource;
  protected readonly batch = new RenderBatch(() => this.#render());
  readonly #listeners = new Set<() => void>();
  #status: ViewStatus;
  #initial: Shown | undefined;
  #shown: Shown | undefined;
  #subscription: ViewedSubscription | undefined;
  /** Undefined while the view is not shown. */
  #stopTrying: (() => void) | undefined;
  /** Where to continue when the channel is shown again. */
  #position: string | undefined;

  constructor(source: ViewSource) {
    this.source = source;
    this.#status = source.channel === null ? NO_CHANNEL : STARTING;
  }

  /** `after` is undefined the first time. */
  protected abstract subscribe(after: string | undefined): ViewedSubscription;
  /** The hook's result, with everything that has arrived. Fields that have not changed keep their identity. */
  protected abstract show(status: ViewStatus): Shown;

  /** The view before anything has arrived, which is also what a server renders. React asks for it before it listens. */
  readonly initial = (): Shown => (this.#initial ??= this.show(this.#status));

  readonly snapshot = (): Shown => this.#shown ?? this.initial();

  readonly listen = (listener: () => void): (() => void) => {
    this.#listeners.add(listener);
    this.source.onShownChange(true);
    if (this.source.channel !== null)
      this.#stopTrying ??= subscribeWhenPossible(
        () => this.#open(),
        (status) => this.setStatus(status),
      );
    return () => {
      this.#listeners.delete(listener);
      // not immediately, because StrictMode and hot reload unmount and mount again in the same turn
      setTimeout(() => {
        if (this.#listeners.size === 0) this.#close();
      });
    };
  };

  /** @throws HalodError `bad-channel` */
  protected get channel(): string {
    if (this.source.channel === null) throw new HalodError('bad-channel', 'this hook has no channel yet');
    return this.source.channel;
  }

  protected setStatus(status: ViewStatus): void {
    if (status.status === this.#status.status && status.reason === this.#status.reason) return;
    this.#status = status;
    this.batch.renderSoon();
  }

  #render(): void {
    this.#shown = this.show(this.#status);
    for (const listener of this.#listeners) listener();
  }

  #open(): void {
    const subscription = this.subscribe(this.#position);
    this.#subscription = subscription;
    // `<Activity>` can show a component again, which then still has its previous view
    const previous = this.#status;
    this.setStatus(STARTING);
    watchStatus(this.source.client(), subscription, (status) => {
      // a subscription that resumes after the end does not learn that the channel has failed
      const hasFailed =
        status.status === 'closed' && !status.error && (previous.error as HalodError)?.code === 'aborted';
      if (this.#subscription === subscription) this.setStatus(hasFailed ? previous : status);
    });
  }

  #close(): void {
    this.source.onShownChange(false);
    this.#stopTrying?.();
    this.#stopTrying = undefined;
    const subscription = this.#subscription;
    if (subscription === undefined) return;
    this.#subscription = undefined;
    this.#position = subscription.position;
    subscription.close();
  }
}

/** A listener for events that a hook does not need. Without one, the subscription would buffer messages, and warn of gaps. */
export function ignore(): void {}
