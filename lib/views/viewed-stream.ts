/** The text of a channel that a `writable` writes, shared by all components that show it. */
import { HalodError, type History, type HistoryOptions, type Message, type Subscription } from 'halod/client';
import type { ReceivedData } from '../wire/channel-types.js';
import { MessageList } from './message-list.js';
import { CONNECTED, ENDED, type ViewStatus } from './status.js';
import { ignore, View } from './view.js';

/** What `useStream` returns. */
export interface StreamView extends Omit<ViewStatus, 'status'> {
  /** All chunks so far. Bytes are read as UTF-8, `null` is skipped, and other data becomes a line of JSON. */
  readonly text: string;
  /**
   * How far the stream has come.
   *
   * - `connecting`: the page is not connected, and `reason` says why. The text so far stays.
   * - `streaming`: more text may come. The writer may not have begun yet.
   * - `done`: the writer has closed the stream.
   * - `stopped`: a user or your server has stopped the stream.
   * - `failed`: the writer has failed or died, the stream has expired, or access was refused. `error` says which.
   */
  readonly status: 'connecting' | 'streaming' | 'done' | 'stopped' | 'failed';
  /** A part of the text is missing, because the channel's history is too short for it. */
  readonly gap?: true;
  /**
   * Ends the stream for its writer and all readers. The user must be allowed to publish to the channel. If the writer
   * has not begun yet, the call waits for the first chunk.
   */
  readonly stop: () => Promise<void>;
}

/** For a channel with other data, the compiler shows this text in its error. */
export type TextChannel<C extends string> =
  ReceivedData<C, string> extends string | Uint8Array ? C : 'a channel of strings or bytes';

/** A user stops a stream by ending its channel with this error message. */
const STOPPED = 'stopped';
/** How long a page waits for the writer of an empty channel. Nodes cannot tell a forgotten stream from one that has not begun. */
const WRITER_WAIT_MS = 15_000;

export class ViewedStream extends View<StreamView> {
  readonly #chunks = new MessageList();
  #decoder: TextDecoder | undefined;
  #text = '';
  #hasGap = false;
  #hasEnded = false;
  /** Set if the nodes have nothing of the stream. A new chunk clears it, because the writer may only have been idle or late. */
  #expired: Error | undefined;
  #writerTimer: ReturnType<typeof setTimeout> | undefined;

  /** The nodes may no longer have it, and a subscription after its end would not learn how it ended. */
  protected override get isComplete(): boolean {
    return this.#hasEnded;
  }

  protected override setStatus(status: ViewStatus): void {
    if (status.status === 'closed')
      this.#hasEnded = status.error ? (status.error as HalodError).code === 'aborted' : status === ENDED;
    super.setStatus(status);
  }

  protected subscribe(after = 'start'): Subscription {
    const subscription = this.source.client().subscribeOrThrow(this.channel, { after });
    const change = (apply: () => void): void => {
      apply();
      this.#joinChunks();
      this.batch.renderSoon();
    };
    return subscription
      .on('message', (message) => this.#onMessage(message))
      .on('edited', (edit) => change(() => this.#chunks.edit(edit)))
      .on('deleted', (deleted) => change(() => this.#chunks.onDeleted(deleted)))
      .on('gap', () => this.#onGap(subscription))
      .on('subscribed', () => {
        this.setStatus(CONNECTED);
        this.#awaitWriter(subscription);
      })
      .on('close', () => clearTimeout(this.#writerTimer));
  }

  protected show({ status, ...why }: ViewStatus): StreamView {
    const shown = { text: this.#text, stop: this.#stop, ...(this.#hasGap && { gap: true as const }) };
    if (this.#expired && status !== 'closed')
      return { ...shown, status: 'failed', reason: this.#expired.message, error: this.#expired };
    if (status !== 'closed') return { ...shown, ...why, status: status === 'connected' ? 'streaming' : status };
    if (why.error?.message === STOPPED) return { ...shown, status: 'stopped' };
    if (this.#hasEnded && !why.error) return { ...shown, status: 'done' };
    return { ...shown, error: new Error(why.reason), ...why, status: 'failed' };
  }

  readonly #stop = async (): Promise<void> => {
    const { channel } = this;
    const client = this.source.client();
    const publishStop = (): Promise<unknown> =>
      client.publish(channel, STOPPED, { end: 'error' }).catch((error: HalodError) => {
        if (error.code !== 'ended') throw error;
      });
    let onRender = ignore;
    // listening keeps the subscription open, even if the component unmounts or changes its channel
    const stopListening = this.listen(() => onRender());
    const isEarly = this.#awaitsFirstChunk();
    try {
      await publishStop();
    } catch (error) {
      // nodes refuse a stop until the writer has begun, so try again after the first chunk
      if ((error as HalodError).code !== 'forbidden' || !isEarly) throw error;
      while (this.#awaitsFirstChunk()) await new Promise<void>((resolve) => (onRender = resolve));
      await publishStop();
    } finally {
      stopListening();
    }
  };

  #awaitsFirstChunk(): boolean {
    // without a gap, the writer may only be late
    const isGone = this.#expired !== undefined && this.#hasGap;
    return this.#chunks.messages.length === 0 && !isGone && !this.isClosed;
  }

  /** Fails if the channel has neither a message nor a writer. */
  #awaitWriter(subscription: Subscription): void {
    clearTimeout(this.#writerTimer);
    const isWaiting = (): boolean => this.#chunks.messages.length === 0 && !this.#expired && !subscription.closed;
    const check = async (): Promise<void> => {
      if (!isWaiting()) return;
      const page: (History & { hasWriter?: boolean }) | undefined = await subscription
        .history({ limit: 1, writer: true } as HistoryOptions)
        .catch(() => undefined);
      if (!isWaiting() || page?.messages.length) return;
      if (page?.hasWriter !== false) return this.#awaitWriter(subscription);
      this.#expired = new HalodError('gap', 'this stream has expired, or its writer has not begun');
      this.batch.renderSoon();
    };
    if (isWaiting()) this.#writerTimer = setTimeout(check, WRITER_WAIT_MS);
  }

  /** Checks whether the whole stream has expired. Its end has then expired too, so it would seem to be streaming forever. */
  #onGap(subscription: Subscription): void {
    this.#hasGap = true;
    this.batch.renderSoon();
    const { length } = this.#chunks.messages;
    subscription.history({ limit: 1 }).then(({ messages }) => {
      if (messages.length > 0 || this.#chunks.messages.length > length) return;
      this.#expired = new HalodError('gap', 'the nodes no longer have this stream');
      this.batch.renderSoon();
    }, ignore);
  }

  #onMessage(message: Message): void {
    if (message.keep === false || message.key !== undefined) return;
    this.#expired = undefined;
    this.#chunks.push(message);
    this.#text += this.#textOf(message);
    this.batch.renderSoon();
  }

  #joinChunks(): void {
    this.#decoder = undefined;
    this.#text = this.#chunks.messages.map((message) => this.#textOf(message)).join('');
  }

  #textOf({ data }: Message): string {
    if (typeof data === 'string') return data;
    if (data === null) return '';
    if (!ArrayBuffer.isView(data)) return `${JSON.stringify(data)}\n`;
    this.#decoder ??= new TextDecoder();
    return this.#decoder.decode(data, { stream: true });
  }
}
