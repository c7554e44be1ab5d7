/**
 * Sends the chunks of one resumed stream in batches. The package awaits each publish before it reads the next token, so if
 * each waited to be stored, every token would cost a round trip between nodes.
 */
import type { Node } from '../../index.js';
import { Batcher } from '../../writer/batcher.js';
import { hasLoneSurrogate, ValueChannel } from '../value-channel.js';

/** After a failure, the channel refuses messages for this long. The package ends a stream at the first refusal. */
const FAILED_FOR_MS = 3_600_000;

/** Resolves once the texts are stored. */
export async function sendTexts(channel: ValueChannel<unknown>, texts: readonly string[]): Promise<void> {
  // a chunk may end in the middle of an emoji, which only its JSON preserves
  const values = texts.flatMap((text) => (hasLoneSurrogate(text) ? [{ json: JSON.stringify(text) }, text] : text));
  await Promise.all(values.map((value) => channel.send(value)));
}

export class ChunkSender {
  readonly #values: ValueChannel<unknown>;
  readonly #batcher: Batcher<string>;
  /** Batches are stored one after the other, and none after one that has failed, so the text has no hole. */
  #stored: Promise<unknown> = Promise.resolve();
  #unstoredBatches = 0;
  #hasFailed = false;

  /** After `onDone`, the channel needs a new sender. */
  constructor(node: Node, channel: string, onDone: () => void) {
    this.#values = new ValueChannel(node, channel);
    const idle = Promise.withResolvers<void>();
    const onIdle = (): void => {
      idle.resolve();
      if (this.#hasFailed) setTimeout(onDone, FAILED_FOR_MS).unref();
      else onDone();
    };
    this.#batcher = new Batcher((messages) => this.#store(messages), onIdle);
    node.openStreams.addSource(idle.promise, () => this.#batcher.flush());
  }

  /** Waits only if a full batch is queued. Rejects if an earlier message could not be stored. */
  async send(message: string): Promise<void> {
    if (!this.#hasFailed) this.#batcher.add(message);
    if (this.#hasFailed || this.#unstoredBatches > 1) await this.#stored;
  }

  #store(messages: readonly string[]): Promise<unknown> {
    this.#unstoredBatches++;
    this.#stored = this.#stored.then(() => sendTexts(this.#values, messages));
    return this.#stored.then(
      () => this.#unstoredBatches--,
      (error: Error) => {
        this.#hasFailed = true;
        this.#values.warn(`chunks of the stream could not be sent: ${error.message}`);
      },
    );
  }
}
