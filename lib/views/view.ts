/** What components show of a channel. It is subscribed while any of those components is mounted. */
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

/** What a binding needs of a view. */
export type ViewStore<Shown> = Pick<View<Shown>, 'initial' | 'snapshot' | 'listen'>;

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

  /** `after` is undefined the first time. `chosenStart` is set if the view reopens because the server has added its channel. */
  protected abstract subscribe(after: string | undefined, chosenStart?: string): ViewedSubscription;
  /** The hook's result, with everything that has arrived. Fields that have not changed keep their identity. */
  protected abstract show(status: ViewStatus): Shown;

  /** The view before anything has arrived, which is also what a server renders. */
  readonly initial = (): Shown => (this.#initial ??= this.show(this.#status));

  readonly snapshot = (): Shown => this.#shown ?? this.initial();

  readonly listen = (listener: () => void): (() => void) => {
    // computed now, while the view is still empty
    this.initial();
    this.#listeners.add(listener);
    this.source.onShownChange(true);
    if (this.source.channel !== null && !this.isComplete)
      this.#stopTrying ??= subscribeWhenPossible(
        (chosenStart) => this.#open(chosenStart),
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

  /** Whether the view needs no subscription when it is shown again. */
  protected get isComplete(): boolean {
    return false;
  }

  protected get isClosed(): boolean {
    return this.#status.status === 'closed';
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

  #open(chosenStart: string | undefined): [Client, ViewedSubscription] {
    const client = this.source.client();
    const subscription = this.subscribe(this.#subscription?.position ?? this.#position, chosenStart);
    this.#subscription = subscription;
    // `<Activity>` and `<KeepAlive>` can show a component again, which then still has its previous view
    const previous = this.#status;
    this.setStatus(STARTING);
    watchStatus(client, subscription, (status) => {
      // a subscription that resumes after the end does not learn that the channel has failed
      const hasFailed =
        status.status === 'closed' && !status.error && (previous.error as HalodError)?.code === 'aborted';
      if (this.#subscription === subscription) this.setStatus(hasFailed ? previous : status);
    });
    return [client, subscription];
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
