/** A subscription to all channels that match a pattern. The code that runs it is loaded on demand. */
import type { PatternHost, PatternReader } from '../reader/pattern-reader.js';
import type { WireMessage } from '../wire/messages.js';
import type { PatternEvents, PatternState } from '../wire/queries.js';
import { Emitter, type Listener } from './emitter.js';

/** The protected methods of a subscription, for its reader. */
export type PatternListeners = Pick<PatternHost, 'emit' | 'hasListener'>;

/**
 * A client's subscription to all channels that match a pattern. Each message arrives once and in its channel's order.
 * `PatternEvents` lists the events.
 *
 * `T` is the type of the messages' data, and `Value` is the type of the keys' values. The client does not check them at
 * run time.
 */
export class PatternSubscription<T = unknown, Value = unknown>
  extends Emitter<PatternEvents<T, Value>>
  implements AsyncIterable<WireMessage<T>>
{
  /** The pattern. */
  readonly match: string;
  /**
   * The values of each channel's keys, if you subscribed with `state: true`. It is always the same map, and may be
   * ahead of the messages.
   */
  readonly state: PatternState<Value> = new Map();
  /**
   * The position after the last message that your code has received, or `undefined` until one is known. One position
   * covers all matching channels.
   */
  position: string | undefined;
  /** Whether the subscription has ended. */
  closed = false;
  /** For the React hooks, during the event `state`: the channels whose values have changed. @internal */
  changedChannels: ReadonlySet<string> | undefined;
  /** For the hooks: the error that has ended the subscription. @internal */
  failure: Error | undefined;
  /** Resolves with undefined if the client is closed before the reader's code has loaded. */
  readonly #reader: Promise<PatternReader | undefined>;

  constructor(
    match: string,
    startReader: (
      subscription: PatternSubscription<T, Value>,
      listeners: PatternListeners,
    ) => Promise<PatternReader | undefined>,
  ) {
    super();
    this.match = match;
    this.#reader = startReader(this, {
      emit: (event, value) => {
        if (event === 'error') this.failure = value as Error;
        return this.emit(event, value as never);
      },
      hasListener: (event) => this.hasListener(event),
    });
  }

  override on<K extends keyof PatternEvents<T, Value>>(event: K, listener: Listener<PatternEvents<T, Value>[K]>): this {
    void this.#reader.then((reader) => reader?.wake());
    return super.on(event, listener);
  }

  /** Ends the subscription. */
  close(): void {
    this.closed = true;
    void this.#reader.then((reader) => reader?.end());
  }

  /**
   * Lets you read the messages with `for await`. A slow loop holds back the events of this subscription, while the
   * messages wait in the history.
   */
  async *[Symbol.asyncIterator](): AsyncIterableIterator<WireMessage<T>> {
    yield* ((await this.#reader) ?? []) as AsyncIterable<WireMessage<T>>;
  }
}
