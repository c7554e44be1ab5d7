/** The iterator of a GraphQL subscription. It has no queue of payloads: the readers of its triggers wait until one is asked for. */

/** Subscribes to the triggers. Each promise resolves once its subscription is active, with a function that ends it. */
type Subscribe<T> = (iterator: PayloadIterator<T>) => Promise<() => void>[];

export class PayloadIterator<T> implements AsyncIterableIterator<T> {
  readonly #subscribe: Subscribe<T>;
  #subscriptions: ReturnType<Subscribe<T>> = [];
  #phase: 'unread' | 'subscribing' | 'reading' | 'closed' = 'unread';
  /** The calls of `next` that have no result yet, oldest first. */
  readonly #requests: PromiseWithResolvers<IteratorResult<T>>[] = [];
  #change: PromiseWithResolvers<void> | undefined;

  /** The first call of `next` subscribes, so an iterator that is never read needs no cleanup. */
  constructor(subscribe: Subscribe<T>) {
    this.#subscribe = subscribe;
  }

  /** While this is true, `give` and `fail` have to wait. A closed iterator ignores both. */
  get isBusy(): boolean {
    return this.#phase === 'reading' ? this.#requests.length === 0 : this.#phase !== 'closed';
  }

  /** Resolves when `isBusy` may have changed. */
  changed(): Promise<void> {
    this.#change ??= Promise.withResolvers();
    return this.#change.promise;
  }

  give(value: T): void {
    this.#requests.shift()?.resolve({ done: false, value });
  }

  fail(error: unknown): void {
    this.#requests.shift()?.reject(error);
    void this.return();
  }

  next(): Promise<IteratorResult<T>> {
    if (this.#phase === 'closed') return Promise.resolve({ done: true, value: undefined });
    const request = Promise.withResolvers<IteratorResult<T>>();
    this.#requests.push(request);
    if (this.#phase === 'unread') this.#start().catch((error: unknown) => this.fail(error));
    this.#onChange();
    return request.promise;
  }

  async return(): Promise<IteratorResult<T>> {
    this.#phase = 'closed';
    for (const { resolve } of this.#requests.splice(0)) resolve({ done: true, value: undefined });
    this.#onChange();
    await Promise.allSettled(this.#subscriptions.map(async (subscribed) => (await subscribed)()));
    return { done: true, value: undefined };
  }

  async throw(error: unknown): Promise<never> {
    await this.return();
    throw error;
  }

  [Symbol.asyncIterator](): this {
    return this;
  }

  async #start(): Promise<void> {
    this.#phase = 'subscribing';
    this.#subscriptions = this.#subscribe(this);
    await Promise.all(this.#subscriptions);
    if (this.#phase === 'subscribing') this.#phase = 'reading';
    this.#onChange();
  }

  #onChange(): void {
    this.#change?.resolve();
    this.#change = undefined;
  }
}
