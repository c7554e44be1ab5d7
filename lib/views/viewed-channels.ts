/** The client of a provider, and the channels that its components show. */
// imported by the package's name, so that the bundler chooses the entry for the platform
import { type Client, type ClientOptions, connect } from 'halod/client';
import { lazyClient } from './lazy-client.js';
import type { View, ViewSource } from './view.js';

/** The options of a provider. They include the options of `connect`, of which later changes are ignored. */
export interface ProviderOptions extends ClientOptions {
  /** An existing client to use instead of `url`. The provider never closes it. */
  readonly client?: Client | undefined;
  /** The URL of a node, or a list of them. Default: `/halod` on the page's own site. */
  readonly url?: string | readonly string[] | undefined;
}

type ViewRequest = [channel: string | null, ...options: unknown[]];

export class ViewedChannels {
  /** undefined if the app passed a client, which only the app closes. */
  readonly #connect: (() => Client) | undefined;
  readonly #views = new Map<string, View<unknown>>();
  #client: Client | undefined;
  /** What `useClient` returns. */
  readonly forComponents: Client;
  /** On a server, a provider stays `new`. */
  #phase: 'new' | 'mounted' | 'unmounted' = 'new';
  #isRetained = false;

  constructor({ client, url = '/halod', ...options }: ProviderOptions) {
    if (client) this.#client = client;
    else this.#connect = () => connect(url, options);
    this.forComponents = client ?? lazyClient(this.client, () => this.#phase === 'new' && !this.#client, options);
  }

  /** Connects at the first call. After the unmount the client is closed, because the page may have another user by then. */
  readonly client = (): Client => {
    if (this.#client) return this.#client;
    const client = this.#connect!();
    if (this.#phase === 'unmounted') void client.close();
    else this.#client = client;
    return client;
  };

  /** Components that ask with the same `request` share a view. */
  view<V extends View<unknown>>(request: ViewRequest, create: (source: ViewSource) => V): V {
    const key = JSON.stringify(request);
    const onShownChange = (isShown: boolean): void => {
      if (isShown) this.#views.set(key, view);
      else if (this.#views.get(key) === view) this.#views.delete(key);
    };
    const view =
      (this.#views.get(key) as V | undefined) ?? create({ channel: request[0], client: this.client, onShownChange });
    this.#views.set(key, view);
    return view;
  }

  /** The provider calls the returned function when it unmounts. */
  mount(): () => void {
    this.#phase = 'mounted';
    return () => {
      this.#phase = 'unmounted';
      this.#closeSoon();
    };
  }

  /** For a provider that can be hidden. The returned function closes the client, and the next use connects again. */
  retain(): () => void {
    this.#isRetained = true;
    return () => {
      this.#isRetained = false;
      this.#closeSoon();
    };
  }

  /** Not at once, because StrictMode and hot reload unmount a provider and mount it again in the same turn. */
  #closeSoon(): void {
    setTimeout(() => {
      if (this.#isRetained || this.#connect === undefined) return;
      void this.#client?.close();
      if (this.#phase !== 'unmounted') this.#client = undefined;
    });
  }
}
