/**
 * Keeps the app's unnumbered messages to a channel in order while one of them is retried. Only the oldest is tried again. The
 * others, and new ones, wait until the owner has answered it, and then go together.
 */
import type { AppendResult } from '../../wire/entry/entry.js';

type Attempt = () => Promise<AppendResult>;

/** One call of the app, through all its attempts. */
export interface OrderedCall {
  readonly channel: string;
  readonly number: number;
}

interface Line {
  /** The oldest first. */
  readonly waiting: { readonly call: OrderedCall; start(): void }[];
  /** The call that is being tried; null during the pause before an attempt. */
  tried: OrderedCall | null;
}

export class RetryOrder {
  /** Only channels with a retry have a line. */
  readonly #lines = new Map<string, Line>();
  #calls = 0;

  begin(channel: string): OrderedCall {
    return { channel, number: this.#calls++ };
  }

  /** Call it when the call leaves the node's queue, because an earlier one may have failed while it was in there. */
  sendOrWait(call: OrderedCall, send: Attempt, queueAgain: Attempt): Promise<AppendResult> {
    const line = this.#lines.get(call.channel);
    return line === undefined || line.tried === call ? send() : waitIn(line, call, queueAgain);
  }

  retry(call: OrderedCall, waitMs: number, attempt: Attempt): Promise<AppendResult> {
    const line = this.#lines.get(call.channel) ?? { waiting: [], tried: call };
    this.#lines.set(call.channel, line);
    if (line.tried === call) {
      line.tried = null;
      setTimeout(() => this.#tryOldest(call.channel, line), waitMs);
    }
    return waitIn(line, call, attempt);
  }

  /** `isAnswered`: the message was stored or refused for good, so the channel works again. */
  end(call: OrderedCall, isAnswered: boolean): void {
    const line = this.#lines.get(call.channel);
    if (line?.tried !== call) return;
    if (!isAnswered) return this.#tryOldest(call.channel, line);
    this.#lines.delete(call.channel);
    for (const { start } of line.waiting) start();
  }

  #tryOldest(channel: string, line: Line): void {
    const oldest = line.waiting.shift();
    if (oldest === undefined) return void this.#lines.delete(channel);
    line.tried = oldest.call;
    oldest.start();
  }
}

function waitIn({ waiting }: Line, call: OrderedCall, attempt: Attempt): Promise<AppendResult> {
  return new Promise((resolve) => {
    const index = waiting.findLastIndex((other) => other.call.number < call.number) + 1;
    waiting.splice(index, 0, { call, start: () => resolve(attempt()) });
  });
}
