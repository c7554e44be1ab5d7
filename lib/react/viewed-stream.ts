/** The text of a channel that a `writable` writes, shared by all components that show it. */
import { HalodError, type Message, type Subscription } from 'halod/client';
import { MessageList } from './message-list.js';
import { CONNECTED, type ViewStatus } from './status.js';
import { ignore, View } from './view.js';

/** What `useStream` returns. */
export interface StreamView extends Omit<ViewStatus, 'status'> {
  /** All chunks so far. Bytes are read as UTF-8, and other data becomes a line of JSON. */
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

/** A user stops a stream by ending its channel with this error message. */
const STOPPED = 'stopped';

export class ViewedStream extends View<StreamView> {
  #chunks = new MessageList();
  #decoder: TextDecoder | undefined;
  #text = '';
  #hasGap = false;
  #hasEnded = false;
  /** Set if all chunks have expired from the history. A new chunk clears it, because the writer may only have been idle. */
  #expired: Error | undefined;

  /** Always from the start, because a subscription that resumes after the end would not learn how the stream ended. */
  protected subscribe(): Subscription {
    const client = this.source.client();
    const subscription = client.subscribe(this.channel, { after: 'start' });
    this.#chunks = new MessageList();
    this.#joinChunks();
    const change = (apply: () => void): void => {
      apply();
      this.#joinChunks();
      this.batch.renderSoon();
    };
    return subscription
      .on('message', (message) => this.#onMessage(message))
      .on('edited', (edit) => change(() => this.#chunks.edit(edit)))
      .on('deleted', ({ id }) => change(() => (id === null ? this.#chunks.trim(0) : this.#chunks.delete(id))))
      .on('gap', () => this.#onGap(subscription))
      .on('subscribed', () => this.setStatus(CONNECTED))
      .on('close', () => (this.#hasEnded = client.state.state !== 'closed'));
  }

  protected show({ status, ...why }: ViewStatus): StreamView {
    const shown = { text: this.#text, stop: this.#stop, ...(this.#hasGap && { gap: true as const }) };
    if (this.#expired) return { ...shown, status: 'failed', reason: this.#expired.message, error: this.#expired };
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
    return this.#chunks.messages.length === 0 && ['connecting', 'streaming'].includes(this.snapshot().status);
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
    if (!ArrayBuffer.isView(data)) return `${JSON.stringify(data)}\n`;
    this.#decoder ??= new TextDecoder();
    return this.#decoder.decode(data, { stream: true });
  }
}
