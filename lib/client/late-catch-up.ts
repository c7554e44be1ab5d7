/** Stands in for a `CatchUp`, whose code is loaded on demand. Calls are queued until it has loaded. */
import type { After } from '../wire/messages.js';
import type { CatchUp } from './catch-up.js';
import { CLIENT_LIMITS } from './core/limits.js';
import type { ExportedChannel } from './core/ports.js';
import { ChannelReader } from './core/reader.js';
import type { ClientCalls, Subscription } from './subscription.js';

export class LateCatchUp {
  #catchUp: CatchUp | undefined;
  readonly #isResumed: boolean;
  readonly #waiting: ((catchUp: CatchUp) => void)[] = [];
  #messages = 0;

  /** `progress` says which messages the subscription already has, if it is not new. */
  constructor(subscription: Subscription, calls: ClientCalls, after: After, progress?: ExportedChannel) {
    this.#isResumed = !!progress;
    subscription.reader = new ChannelReader(subscription.channel, after, progress);
    // request `now` at once, so that the request precedes the application's next publish
    const firstPage = after === 'now' ? subscription.history({ after }) : undefined;
    firstPage?.catch(() => {});
    calls
      .load(
        () => import('./catch-up.js'),
        () => !subscription.closed,
      )
      .then(
        ({ CatchUp }) => {
          this.#catchUp = new CatchUp(subscription, calls, after, this.#isResumed, firstPage);
          for (const act of this.#waiting.splice(0)) act(this.#catchUp);
        },
        () => {},
      );
  }

  get isActive(): boolean {
    return this.#catchUp?.isActive ?? this.#isResumed;
  }

  /** Queues one more message than a `CatchUp` can defer, so that it notices the overflow and reads the rest from the history. */
  call(act: (catchUp: CatchUp) => void, isMessage?: boolean): void {
    if (this.#catchUp) act(this.#catchUp);
    else if (!isMessage || this.#messages++ <= CLIENT_LIMITS.deferredMax) this.#waiting.push(act);
  }
}
