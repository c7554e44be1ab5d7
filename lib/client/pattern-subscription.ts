/** A subscription to all channels that match a pattern. The code that runs it is loaded on demand. */
import type { WireMessage } from '../wire/messages.js';
import type { PatternEvents, PatternState } from '../wire/queries.js';
import { Emitter } from './emitter.js';

/** What the loaded code does for a subscription. */
interface Running extends AsyncIterable<WireMessage> {
  end(): void;
}

/** `T` is the type of the data in these channels, which the client does not check. */
export class PatternSubscription<T = unknown>
  extends Emitter<PatternEvents<T>>
  implements AsyncIterable<WireMessage<T>>
{
  declare readonly match: string;
  /** With the option `state`: by channel, the newest value of each key. It is always the same map. */
  readonly state: PatternState = new Map();
  /** The position after the last message that the application has received; undefined before the first is known. */
  declare position: string | undefined;
  closed = false;
  /** For the React hooks, during the event `state`: the channels whose values have changed. */
  declare changedChannels: ReadonlySet<string> | undefined;
  readonly #running: Promise<Running | undefined>;

  constructor(match: string, run: (subscription: PatternSubscription<T>) => Promise<Running | undefined>) {
    super();
    this.match = match;
    this.#running = run(this);
  }

  close(): void {
    this.closed = true;
    void this.#running.then((running) => running?.end());
  }

  async *[Symbol.asyncIterator](): AsyncIterableIterator<WireMessage<T>> {
    yield* ((await this.#running) ?? []) as AsyncIterable<WireMessage<T>>;
  }
}
