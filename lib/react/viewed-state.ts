/** The keys of one channel, shared by all components that show them. */
import type { KeyOptions, PublishedResult, Subscription } from '../client/index.js';
import { StateVersions } from './state-versions.js';
import { ignore, View, type ViewStatus } from './view.js';

export interface StateView<V = unknown> extends ViewStatus {
  /** The newest value of each key, in a new map after each change. It is empty until `status` is first `connected`. */
  readonly state: ReadonlyMap<string, V>;
  /** Resolves once enough nodes have stored the value. */
  readonly set: (key: string, value: V, options?: KeyOptions) => Promise<PublishedResult>;
  readonly remove: (key: string) => Promise<PublishedResult>;
}

export class ViewedState extends View<StateView> {
  readonly initial: StateView = {
    state: new Map(),
    status: 'connecting',
    // a missing key would make this an ordinary message, so use an empty one, which is refused
    set: (key, value, options) =>
      this.source.client().publish(this.source.channel, value, { ...options, key: key ?? '' }),
    remove: (key) => this.initial.set(key, null),
  };
  /** Undefined until the subscription has loaded the state. */
  #versions: StateVersions | undefined;

  protected subscribe(): Subscription {
    this.#versions = undefined;
    const subscription = this.source.client().subscribe(this.source.channel, { state: true });
    // a gap needs no handling, because the subscription then loads the state again
    return subscription
      .on('state', (values) => {
        if (this.#versions === undefined) {
          this.#versions = new StateVersions(values);
          return this.set({ state: this.#versions.version(), status: 'connected' });
        }
        this.#versions.onChange(subscription.changedKey);
        this.renderSoon();
      })
      .on('subscribed', () => {
        if (this.#versions) this.set({ status: 'connected' });
      })
      .on('gap', ignore)
      .on('message', ignore);
  }

  protected render(): void {
    if (this.#versions) this.set({ state: this.#versions.version() });
  }
}
