/** The client of a `HalodProvider`, and the channels that its components show. */
import type { Client } from '../client/index.js';
import type { View, ViewSource } from './view.js';

export type ViewRequest = [channel: string | null, ...options: unknown[]];

export class ViewedChannels {
  /** undefined if the app passed a client, which only the app closes. */
  readonly #connect: (() => Client) | undefined;
  readonly #views = new Map<string, View<unknown>>();
  #client: Client | undefined;
  /** What `useClient` returns. */
  readonly forComponents: Client;
  /** 1 while the provider is mounted. */
  #mounts = 0;

  /** If `client` is a function, it is called when a component first needs the client, and never during server rendering. */
  constructor(client: Client | (() => Client)) {
    if (typeof client === 'function') this.#connect = client;
    else this.#client = client;
    this.forComponents = this.#client ?? lazyClient(this.client);
  }

  readonly client = (): Client => {
    this.#client ??= this.#connect!();
    return this.#client;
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

  /**
   * Keeps the client open until the returned function is called. The client is closed a little later, because StrictMode and
   * hot reload unmount a provider and mount it again immediately.
   */
  retain(): () => void {
    this.#mounts++;
    return () => {
      this.#mounts--;
      setTimeout(() => {
        if (this.#mounts > 0 || this.#connect === undefined) return;
        void this.#client?.close();
        this.#client = undefined;
      });
    };
  }
}

/** Connects only when it is used, because a render may happen on a server, or be discarded without a cleanup. */
function lazyClient(client: () => Client): Client {
  return new Proxy({} as Client, {
    get(_, name) {
      const member: unknown = Reflect.get(client(), name);
      return typeof member === 'function' ? member.bind(client()) : member;
    },
  });
}
