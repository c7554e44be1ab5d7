/** The iterator of one `for await` loop over a subscription, with a queue of what it has not returned yet. */

import { escapeControls } from '../base/control-characters.js';
import { HalodError } from '../base/errors.js';
import type { After, GapReason, ListedDeletion, WireMessage } from '../wire/messages.js';
import { isDeletedBy, withEdit } from './edits.js';

/** A subscription pauses once an iterator's unread messages take this much memory, and resumes at a quarter of it. */
export const BACKLOG_BYTES_MAX = 16 * 1_024 * 1_024;
/** Roughly the memory of a message without its data. */
const MESSAGE_BYTES = 512;
/** Data is only measured if this many messages are waiting, so that a loop that keeps up pays nothing for it. */
const UNMEASURED_MAX = 32;

export interface MissedMessages {
  readonly channel: string;
  readonly reason: GapReason;
  readonly position: string;
}

/** A message, or a gap that no listener got. `before` is the position from which a subscription would get it again. */
export type Unread<T> = { readonly before?: After; readonly dataBytes?: number } & (
  | { readonly message: WireMessage<T>; readonly gap?: undefined }
  | { readonly message?: undefined; readonly gap: MissedMessages }
);

interface BacklogParent<T> {
  /** The queue has become shorter, and takes at most a quarter of `BACKLOG_BYTES_MAX`. */
  onRoom(): void;
  /** The loop has ended early. The parent may take over `items`. */
  onLeft(backlog: Backlog<T>): void;
  /** The loop has read everything, and waits for more. */
  onWaiting(): void;
  /** The loop has reached a gap. Returns the error that it must throw, if any. */
  onGap(gap: MissedMessages, before: After | undefined): Error | undefined;
}

export class Backlog<T> implements AsyncIterableIterator<WireMessage<T>> {
  readonly #parent: BacklogParent<T>;
  #items: Unread<T>[] = [];
  #itemBytes: number[] = [];
  #bytes = 0;
  /** Wakes the calls of `next` that wait for an item or the end. */
  readonly #waiters: (() => void)[] = [];
  #end: { readonly error: Error | undefined } | undefined;

  constructor(parent: BacklogParent<T>) {
    this.#parent = parent;
  }

  get items(): readonly Unread<T>[] {
    return this.#items;
  }

  get isWaiting(): boolean {
    return this.#waiters.length > 0;
  }

  get isFull(): boolean {
    return this.#bytes >= BACKLOG_BYTES_MAX;
  }

  get hasRoom(): boolean {
    return this.#bytes <= BACKLOG_BYTES_MAX / 4;
  }

  push(item: Unread<T>): void {
    const size =
      MESSAGE_BYTES + (item.dataBytes ?? (this.#items.length < UNMEASURED_MAX ? 0 : sizeOf(item.message?.data)));
    this.#items.push(item);
    this.#itemBytes.push(size);
    this.#bytes += size;
    this.#wake();
  }

  shift(): Unread<T> | undefined {
    const item = this.#items.shift();
    this.#bytes -= this.#itemBytes.shift() ?? 0;
    if (this.hasRoom) this.#parent.onRoom();
    return item;
  }

  /** Drops the deleted messages and their edits. */
  delete(deletion: ListedDeletion): void {
    this.keep(({ message }) => !message || !isDeletedBy(deletion, message));
    if (this.hasRoom) this.#parent.onRoom();
  }

  keep(test: (item: Unread<T>, index: number) => boolean): void {
    const isKept = this.#items.map(test);
    this.#items = this.#items.filter((_, i) => isKept[i]);
    this.#itemBytes = this.#itemBytes.filter((_, i) => isKept[i]);
    this.#bytes = this.#itemBytes.reduce((sum, size) => sum + size, 0);
  }

  /** Applies an edit to its message if that is still unread, because the application gets the event `edited` before that message. */
  applyEdit(edit: WireMessage<T>): void {
    for (const item of this.#items) if (item.message) Object.assign(item, { message: withEdit(item.message, edit) });
  }

  /** The iterator still returns the remaining items. Then it ends, or fails with `error`. */
  finish(error?: Error): void {
    this.#end ??= { error };
    this.#wake();
  }

  async next(): Promise<IteratorResult<WireMessage<T>>> {
    for (;;) {
      while (this.#items.length === 0) {
        if (this.#end?.error) throw this.#end.error;
        if (this.#end) return { done: true, value: undefined };
        await new Promise<void>((resolve) => {
          this.#waiters.push(resolve);
          this.#parent.onWaiting();
        });
      }
      const { message, gap, before } = this.shift()!;
      if (!gap) return { done: false, value: message };
      const error = this.#parent.onGap(gap, before);
      if (!error) continue;
      // `for await` does not call `return` after an error
      void this.return();
      throw error;
    }
  }

  async return(): Promise<IteratorResult<WireMessage<T>>> {
    this.#parent.onLeft(this);
    this.#items = [];
    this.finish();
    return { done: true, value: undefined };
  }

  [Symbol.asyncIterator](): this {
    return this;
  }

  #wake(): void {
    for (const resolve of this.#waiters.splice(0)) resolve();
  }
}

function sizeOf(data: unknown): number {
  if (typeof data === 'string' || data instanceof Uint8Array) return data.length;
  try {
    return JSON.stringify(data ?? null).length;
  } catch {
    // a listener has changed the data, for example by adding a cycle
    return 0;
  }
}

export function gapError({ channel, reason }: MissedMessages): HalodError {
  return new HalodError('gap', `messages of ${channel} are missing (${reason}); listen to "gap" to handle this`);
}

/** Logs an error or a gap for which the application has no listener. */
export function warnUnheard(error: Error, prefix?: string): void {
  console.warn('halod: %s', escapeControls(prefix === undefined ? error.message : `${prefix}: ${error.message}`));
}
