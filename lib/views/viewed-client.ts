/** The store behind a hook that shows the client itself: `useConnection` or `useChosenChannels`. */
import { type Client, HalodError } from 'halod/client';
import { CONNECTED, STARTING, type ViewStatus } from './status.js';
import { ignore } from './view.js';

/** What `useChosenChannels` returns. */
export interface ChosenChannelsView extends ViewStatus {
  /**
   * The channels that the server has chosen for this user, sorted by name. It is `undefined` until the list is known,
   * and keeps its value while the client reconnects.
   */
  readonly channels: readonly string[] | undefined;
}

export function connectionView(connect: () => Client): ViewedClient<ViewStatus> {
  return new ViewedClient(connect, STARTING, statusOf);
}

export function choiceView(connect: () => Client): ViewedClient<ChosenChannelsView> {
  return new ViewedClient<ChosenChannelsView>(connect, { channels: undefined, ...STARTING }, (client) => {
    const [status, channels] = [statusOf(client), client.chosenChannels];
    return { channels, ...(status === CONNECTED && !channels ? STARTING : status) };
  });
}

class ViewedClient<Shown extends ViewStatus & Partial<ChosenChannelsView>> {
  readonly #connect: () => Client;
  readonly #initial: Shown;
  readonly #read: (client: Client) => Shown;
  #shown: Shown;

  constructor(connect: () => Client, initial: Shown, read: (client: Client) => Shown) {
    this.#connect = connect;
    this.#read = read;
    this.#initial = this.#shown = initial;
  }

  readonly initial = (): Shown => this.#initial;

  readonly snapshot = (): Shown => this.#shown;

  readonly listen = (listener: () => void): (() => void) => {
    // not batched, so that the component of a removed channel unmounts before it shows its subscription's end
    const show = (next: Shown): void => {
      const { channels, status, reason } = this.#shown;
      if (channels === next.channels && status === next.status && reason === next.reason) return;
      this.#shown = next;
      listener();
    };
    try {
      const client = this.#connect();
      const update = (): void => show(this.#read(client));
      client.on('chosenChannels', update).on('state', update);
      update();
      return () => void client.off('chosenChannels', update).off('state', update);
    } catch (error) {
      show({ ...this.#shown, status: 'closed', reason: (error as Error).message, error: error as Error });
      return ignore;
    }
  };
}

function statusOf({ state }: Client): ViewStatus {
  const { reason } = state;
  if (state.state === 'connecting') return { status: 'connecting', reason };
  if (state.state !== 'closed') return CONNECTED;
  const { error } = state;
  return { status: 'closed', reason, ...(error && { error: new HalodError(error.code, error.message) }) };
}
