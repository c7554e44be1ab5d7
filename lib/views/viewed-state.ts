/** The keys of one channel, shared by all components that show them. */
import type { KeyOptions, PublishedResult, Subscription } from '../client/index.js';
import { StateVersions } from './state-versions.js';
import { CONNECTED, type ViewStatus } from './status.js';
import { ignore, View } from './view.js';

/** What `useChannelState` returns for one channel. */
export interface StateView<V = unknown, Input = V> extends ViewStatus {
  /**
   * The newest value of each key, which is empty until `status` is first `connected`. Each change gives a new map, at a
   * constant cost as long as you use only `get`, `has` and `size`. Above 1,000 keys the map is a proxy, so pass
   * `new Map(state)` to `structuredClone` or `postMessage`.
   */
  readonly state: ReadonlyMap<string, V>;
  /** Sets a key, and resolves once enough nodes have stored the value. */
  readonly set: (key: string, value: Input, options?: KeyOptions) => Promise<PublishedResult>;
  /** Removes a key. */
  readonly remove: (key: string) => Promise<PublishedResult>;
}

export class ViewedState extends View<StateView> {
  readonly #actions: Pick<StateView, 'set' | 'remove'> = {
    // a missing key would make this an ordinary message, so use an empty one, which is refused
    set: async (key, value, options) =>
      this.source.client().publish(this.channel, value, { ...options, key: key ?? '' }),
    remove: (key) => this.#actions.set(key, null),
  };
  /** Undefined until the subscription has loaded the state. */
  #versions: StateVersions | undefined;
  #state: StateView['state'] = new Map();
  #hasChanged = false;

  protected subscribe(): Subscription {
    this.#versions = undefined;
    const subscription = this.source.client().subscribeOrThrow(this.channel, { state: true });
    // a gap needs no handling, because the subscription then loads the state again
    return subscription
      .on('state', (values) => {
        if (this.#versions === undefined) {
          this.#versions = new StateVersions(values);
          this.setStatus(CONNECTED);
        } else this.#versions.onChange(subscription.changedKey);
        this.#hasChanged = true;
        this.batch.renderSoon();
      })
      .on('subscribed', () => {
        if (this.#versions) this.setStatus(CONNECTED);
      })
      .on('gap', ignore)
      .on('message', ignore);
  }

  protected show(status: ViewStatus): StateView {
    if (this.#versions && this.#hasChanged) this.#state = this.#versions.version();
    this.#hasChanged = false;
    return { state: this.#state, ...status, ...this.#actions };
  }
}
