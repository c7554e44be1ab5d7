/** The streams that the app is writing or serving through this node, so that a shutdown can wait for them or end them. */
import { setMaxListeners } from 'node:events';
import { WritableStream } from 'node:stream/web';
import { HalodError } from '../../base/errors.js';
import type { ChannelWriter } from '../../writer/channel-writer.js';

const SHUT_DOWN = 'the server that was writing this stream has shut down';

export class OpenStreams {
  /** For each open stream or source, the function that interrupts it. */
  readonly #open = new Set<() => void>();
  readonly #eventStreams = new AbortController();
  #onHandedOver!: () => void;
  /** Resolves once the node has closed, or serves only its app's last calls. */
  readonly handedOver = new Promise<void>((resolve) => (this.#onHandedOver = resolve));

  constructor(nodeClosed: Promise<void>) {
    void nodeClosed.then(this.#onHandedOver);
    setMaxListeners(0, this.#eventStreams.signal);
  }

  /** Ends the streams of `toEventStream` when it aborts. */
  get eventStreamsSignal(): AbortSignal {
    return this.#eventStreams.signal;
  }

  endEventStreams(): void {
    this.#eventStreams.abort();
  }

  onHandedOver(): void {
    this.#onHandedOver();
  }

  get isBusy(): boolean {
    return this.#open.size > 0;
  }

  /**
   * Ends the channels with an error, which readers get at once. The app gets it only after the handover, because
   * an unhandled rejection of its pipe would end the process in the middle of that.
   */
  interrupt(): void {
    for (const interrupt of this.#open) interrupt();
  }

  /** Makes a shutdown also wait for the source of a stream, which may have to save its result after the stream has ended. */
  addSource(ended: Promise<unknown>, interrupt: () => void): void {
    const remove = (): void => void this.#open.delete(interrupt);
    this.#open.add(interrupt);
    ended.then(remove, remove);
  }

  create<T>(writer: ChannelWriter): WritableStream<T> {
    let isEnding = false;
    let interruption: Promise<never> | undefined;
    let failStream: (reason: unknown) => void;
    const remove = (): void => void this.#open.delete(interrupt);
    const end = (ended: Promise<void>): Promise<void> => {
      isEnding = true;
      return ended.finally(remove);
    };
    const interrupt = (): void => {
      if (isEnding) return;
      const error = new HalodError('aborted', SHUT_DOWN);
      end(writer.abort(error)).catch(() => undefined);
      interruption = this.handedOver.then(() => Promise.reject(error));
      interruption.catch(failStream);
    };
    this.#open.add(interrupt);
    return new WritableStream<T>({
      start: (controller) => {
        failStream = (reason) => {
          remove();
          controller.error(reason);
        };
        return writer.start({ error: failStream }).catch(failStream);
      },
      write: (chunk) => interruption ?? writer.write(chunk),
      close: () => interruption ?? end(writer.close()),
      abort: (reason) => (isEnding ? undefined : end(writer.abort(reason))),
    });
  }
}
