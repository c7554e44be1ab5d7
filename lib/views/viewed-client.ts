/** The store behind one `useChosenChannels` hook. */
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

const UNKNOWN: ChosenChannelsView = { channels: undefined, status: 'connecting', reason: 'starting' };

export class ViewedChoice {
  readonly #connect: () => Client;
  #shown = UNKNOWN;

  constructor(connect: () => Client) {
    this.#connect = connect;
  }

  readonly initial = (): ChosenChannelsView => UNKNOWN;

  readonly snapshot = (): ChosenChannelsView => this.#shown;

  readonly listen = (listener: () => void): (() => void) => {
    // not batched, so that the component of a removed channel unmounts before it shows its subscription's end
    const show = (status: ViewStatus, channels = this.#shown.channels): void => {
      const shown = this.#shown;
      if (channels === shown.channels && status.status === shown.status && status.reason === shown.reason) return;
      this.#shown = { channels, ...status };
      listener();
    };
    try {
      const client = this.#connect();
      const update = (): void => show(statusOf(client), client.chosenChannels);
      client.on('chosenChannels', update).on('state', update);
      update();
      return () => void client.off('chosenChannels', update).off('state', update);
    } catch (error) {
      show({ status: 'closed', reason: (error as Error).message, error: error as Error });
      return ignore;
    }
  };
}

function statusOf({ state, chosenChannels }: Client): ViewStatus {
  const { reason } = state;
  if (state.state === 'connecting') return { status: 'connecting', reason };
  if (state.state !== 'closed') return chosenChannels ? CONNECTED : STARTING;
  const { error } = state;
  return { status: 'closed', reason, ...(error && { error: new HalodError(error.code, error.message) }) };
}
