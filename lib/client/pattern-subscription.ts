/** A subscription to all channels that match a pattern. The code that runs it is loaded on demand. */
import type { PatternHost, PatternReader } from '../reader/pattern-reader.js';
import type { WireMessage } from '../wire/messages.js';
import type { PatternEvents, PatternState } from '../wire/queries.js';
import { Emitter, type Listener } from './emitter.js';

/** The protected methods of a subscription, for its reader. */
export type PatternListeners = Pick<PatternHost, 'emit' | 'hasListener'>;

/** `T` is the type of the data in these channels, and `Value` that of their keys. The client checks neither. */
export class PatternSubscription<T = unknown, Value = unknown>
  extends Emitter<PatternEvents<T, Value>>
  implements AsyncIterable<WireMessage<T>>
{
  readonly match: string;
  /** With the option `state`: by channel, the newest value of each key. It is always the same map. */
  readonly state: PatternState<Value> = new Map();
  /** The position after the last message that the application has received; undefined before the first is known. */
  position: string | undefined;
  closed = false;
  /** For the React hooks, during the event `state`: the channels whose values have changed. */
  changedChannels: ReadonlySet<string> | undefined;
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
      emit: (event, value) => this.emit(event, value as never),
      hasListener: (event) => this.hasListener(event),
    });
  }

  override on<K extends keyof PatternEvents<T, Value>>(event: K, listener: Listener<PatternEvents<T, Value>[K]>): this {
    void this.#reader.then((reader) => reader?.wake());
    return super.on(event, listener);
  }

  close(): void {
    this.closed = true;
    void this.#reader.then((reader) => reader?.end());
  }

  async *[Symbol.asyncIterator](): AsyncIterableIterator<WireMessage<T>> {
    yield* ((await this.#reader) ?? []) as AsyncIterable<WireMessage<T>>;
  }
}
