/** Keeps the server-side subscriptions of one Centrifugo client equal to the channels that the app has chosen. */
import type { Choice, Stays } from '../../../access/chosen/choice.js';
import { DISCONNECT } from './errors.js';
import type { ClientSubscriptions, SubscriptionsHost } from './subscriptions.js';

export class ChosenSubscriptions {
  readonly #choice: Choice;
  /** The token's server-side subscriptions, which stay whatever the app chooses. */
  readonly #ofToken: readonly string[];
  readonly #subscriptions: ClientSubscriptions;
  readonly #host: SubscriptionsHost;
  /** The channels of the connect reply, and later those of the last update. */
  #stays: Stays;

  constructor(choice: Choice, ofToken: readonly string[], subscriptions: ClientSubscriptions, host: SubscriptionsHost) {
    this.#choice = choice;
    this.#ofToken = ofToken;
    this.#subscriptions = subscriptions;
    this.#host = host;
    this.#stays = choice.stays;
  }

  get stays(): Stays {
    return this.#stays;
  }

  endRemoved(): void {
    const { stays } = this.#choice;
    for (const channel of this.#stays.keys()) {
      if (stays.has(channel) || this.#ofToken.includes(channel)) continue;
      if (this.#subscriptions.isServerSide(channel)) this.#subscriptions.unsubscribeByServer(channel);
    }
  }

  /** Call it only after the connect reply. */
  update(): void {
    this.endRemoved();
    const old = this.#stays;
    this.#stays = this.#choice.stays;
    for (const [channel, stay] of this.#stays)
      if (old.get(channel) !== stay && !this.#subscriptions.has(channel)) void this.#add(channel, stay.after);
  }

  async #add(channel: string, after: string): Promise<void> {
    try {
      const takeResult = await this.#subscriptions.subscribeByServer(channel, {}, () => undefined, after);
      this.#host.reply({ push: { channel, subscribe: takeResult() } });
      this.#subscriptions.goLive(channel);
    } catch (error) {
      // the client gets the channel when it reconnects
      if (this.#host.context.boundary.handleError(error).retry) this.#host.dismiss(DISCONNECT.insufficientState);
    }
  }
}
