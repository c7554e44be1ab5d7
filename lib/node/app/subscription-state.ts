/**
 * Keeps the `state` of an `AppSubscription` current. It has a session of its own, because the subscription stops reading while it
 * is paused or has no listener for messages.
 */
import { HalodError } from '../../base/errors.js';
import { historyAnswer } from '../../core/delivery/history/history-answer.js';
import { ChannelState, type StateSource } from '../../reader/channel-state.js';
import { wireMessageOf } from '../../wire/client/codec-json.js';
import { positionAfter } from '../../wire/entry/entry.js';
import type { After, ServerMessage } from '../../wire/messages.js';
import { readHistory } from '../process/core-queries.js';
import { AppSession, type AppSessionContext } from './app-session.js';

interface StateParent {
  /** The session is active, and begins at this position. */
  onStart(position: string): void;
  onChange(): void;
  onLoaded(): void;
  onError(error: Error): void;
}

export class SubscriptionState {
  readonly values = new Map<string, unknown>();
  closed = false;
  readonly #channel: string;
  readonly #context: () => AppSessionContext;
  readonly #parent: StateParent;
  readonly #state: ChannelState;
  #session: AppSession | undefined;
  #position: string | undefined;

  constructor(channel: string, context: () => AppSessionContext, parent: StateParent) {
    this.#channel = channel;
    this.#context = context;
    this.#parent = parent;
    const source: StateSource = {
      // the limit of 1 does not apply to a page of the state
      readPage: async (after) => historyAnswer(await readHistory(context(), channel, after, 1), wireMessageOf),
      position: () => this.#position,
      onLoaded: () => {
        if (this.#session) parent.onLoaded();
      },
    };
    this.#state = new ChannelState(source, this.values);
  }

  get isLoaded(): boolean {
    return this.#state.isLoaded;
  }

  /** Opens a session in the node's current core, and then loads the state. */
  attach(after: After): void {
    this.#detach();
    this.#session = new AppSession(this.#channel, after, this.#context(), {
      onEntry: (entry) => {
        this.#position = positionAfter(entry);
        if (entry.key !== undefined || entry.kind === 'deletion') this.#state.onMessage(wireMessageOf(entry));
      },
      onControl: (message) => this.#onControl(message),
      onDetached: () => this.#detach(),
    });
  }

  close(): void {
    this.closed = true;
    this.#detach();
  }

  // calls from the `ChannelState`

  onState(): void {
    if (!this.closed) this.#parent.onChange();
  }

  fail(error: Error): void {
    this.#parent.onError(error);
  }

  #detach(): void {
    this.#session?.end();
    this.#session = undefined;
  }

  #onControl(message: ServerMessage): void {
    if (message.type === 'error') return this.fail(new HalodError(message.error.code, message.error.message));
    if (message.type !== 'subscribed' && message.type !== 'gap') return;
    this.#position = message.position;
    if (message.type === 'subscribed') this.#parent.onStart(message.position);
    // `setSubscriptions` starts the first load, because `load` needs a subscription; `load` reloads after a gap or a new session
    this.#state.load();
    this.#state.setSubscriptions([this]);
  }
}
