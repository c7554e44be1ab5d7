/**
 * The core of every subscription: to a channel or a pattern, in the client or on an embedded node. It passes messages, edits, gaps
 * and the end to the application's listeners and `for await` loops, and knows what the application has not read yet.
 *
 * Subscriptions differ in how they wait for a slow application. In the client they catch up from the history, and on a node they
 * pause their session. A subscription to a pattern passes on an item only while every loop is waiting for one.
 */
import type { After, ListedDeletion, WireMessage } from '../wire/messages.js';
import { Backlog, gapError, type MissedMessages, type Unread, warnUnheard } from './backlog.js';

export interface DispatcherHost {
  /** The channel or the pattern, for errors and warnings. */
  readonly name: string;
  /** Listeners get a message before it is queued for the loops, so the position that they see includes it. */
  readonly emitsFirst?: boolean;
  /** Returns false if there is no listener. */
  emit(event: 'message' | 'edited' | 'gap' | 'error' | 'close', value: unknown): boolean;
  hasListener(event: 'message'): boolean;
  /** A message was added to a backlog that is now full. `onRoom` follows once all backlogs have drained to a quarter. */
  onFull?(): void;
  onRoom?(): void;
  onLoopWaiting?(): void;
  onLoopLeft?(): void;
}

export class Dispatcher<T> {
  readonly #host: DispatcherHost;
  readonly #loops = new Set<Backlog<T>>();
  /** For the next listener or loop: what the last loop left unread, and what has arrived without a receiver. */
  #unclaimed: Backlog<T> | undefined;
  /** What has arrived between `suspend` and `resume`. */
  #suspended: Backlog<T> | undefined;
  #oldest: string | undefined;
  #isFull = false;
  #end: { readonly error: Error | undefined } | undefined;

  constructor(host: DispatcherHost) {
    this.#host = host;
  }

  get hasEnded(): boolean {
    return this.#end !== undefined;
  }

  get isFull(): boolean {
    return this.#isFull;
  }

  get hasReceiver(): boolean {
    return this.#loops.size > 0 || this.#host.hasListener('message');
  }

  get hasBusyLoop(): boolean {
    return [...this.#loops].some(({ isWaiting }) => !isWaiting);
  }

  /** The position of the first message that was passed on. */
  get oldest(): string | undefined {
    return this.#oldest;
  }

  get unclaimed(): readonly Unread<T>[] | undefined {
    return this.#unclaimed?.items;
  }

  /** The items of the longest backlog. The application's position is before the first of them. */
  get unread(): readonly Unread<T>[] {
    let longest: readonly Unread<T>[] = [];
    for (const { items } of this.#backlogs) if (items.length > longest.length) longest = items;
    return longest;
  }

  push(item: Unread<T>): void {
    if (this.#suspended) this.#enqueue(this.#suspended, item);
    else this.#dispatch(item);
  }

  #dispatch(item: Unread<T>): void {
    const { message, gap } = item;
    if (message?.replaces !== undefined) return this.#edit({ ...message, id: message.replaces });
    // a gap that a listener has handled does not fail the loops
    if (gap && this.#host.emit('gap', gap)) return;
    this.#oldest ??= message?.position;
    if (!this.hasReceiver) this.#unclaimed ??= this.#newBacklog();
    // a new listener gets the unclaimed items first, so while there are any, this item queues behind them
    const isForListeners = !this.#unclaimed;
    if (gap && isForListeners && this.#loops.size === 0) warnUnheard(this.#errorOf(gap));
    if (message && isForListeners && this.#host.emitsFirst) this.#host.emit('message', message);
    if (this.#unclaimed) this.#enqueue(this.#unclaimed, item);
    for (const loop of this.#loops) this.#enqueue(loop, item);
    if (message && isForListeners && !this.#host.emitsFirst) this.#host.emit('message', message);
  }

  /** Reports a gap that does not fail the loops. */
  emitOrWarn(gap: MissedMessages): void {
    if (!this.#host.emit('gap', gap)) warnUnheard(this.#errorOf(gap));
  }

  /** Removes the unread messages with this id, or all of them if it is null. */
  delete(deletion: ListedDeletion): void {
    for (const backlog of this.#backlogs) backlog.delete(deletion);
  }

  /** Removes the unread items after the first `count`, unless several loops read. Returns whether it has. */
  truncate(count: number): boolean {
    const [backlog, other] = this.#backlogs;
    if (!other) backlog?.keep((_, index) => index < count);
    return !other;
  }

  /** Loops still get their unread messages. `isReported`: the application gets the error elsewhere, so it needs no warning. */
  end(error?: Error, isReported = false): void {
    if (this.#end) return;
    this.#end = { error };
    for (const loop of this.#loops) loop.finish(error);
    const needsWarning = !isReported && this.#loops.size === 0;
    if (error && !this.#host.emit('error', error) && needsWarning) warnUnheard(error, this.#host.name);
    this.#host.emit('close', undefined);
  }

  /** The iterator for a new loop, which by default begins with the unclaimed items. */
  startLoop({ takesUnclaimed = true } = {}): AsyncIterableIterator<WireMessage<T>> {
    const loop = takesUnclaimed && this.#unclaimed ? this.#unclaimed : this.#newBacklog();
    if (takesUnclaimed) this.#unclaimed = undefined;
    this.#loops.add(loop);
    if (this.#end) loop.finish(this.#end.error);
    return loop;
  }

  /** Passes the unclaimed items to the listeners, for as long as there are any listeners. */
  emitUnclaimed(): void {
    while (this.#unclaimed?.items.length && this.#host.hasListener('message')) {
      const { message, gap } = this.#unclaimed.shift()!;
      if (gap) this.emitOrWarn(gap);
      else this.#host.emit('message', message);
    }
    if (this.#unclaimed?.items.length === 0) this.discardUnclaimed();
  }

  discardUnclaimed(): void {
    this.#unclaimed = undefined;
    this.#notifyIfDrained();
  }

  suspend(): void {
    this.#suspended = this.#newBacklog();
  }

  resume(): void {
    while (this.#suspended && !this.#end) {
      const item = this.#suspended.shift();
      if (item) this.#dispatch(item);
      else this.#suspended = undefined;
    }
  }

  #edit(edit: WireMessage<T>): void {
    for (const backlog of [...this.#loops, this.#unclaimed]) backlog?.applyEdit(edit);
    this.#host.emit('edited', edit);
  }

  #enqueue(backlog: Backlog<T>, item: Unread<T>): void {
    backlog.push(item);
    if (item.gap || !backlog.isFull) return;
    this.#isFull = true;
    this.#host.onFull?.();
  }

  #notifyIfDrained(): void {
    if (!this.#isFull || this.#backlogs.some(({ hasRoom }) => !hasRoom)) return;
    this.#isFull = false;
    this.#host.onRoom?.();
  }

  get #backlogs(): Backlog<T>[] {
    return [this.#unclaimed, ...this.#loops, this.#suspended].filter((backlog) => backlog !== undefined);
  }

  #newBacklog(): Backlog<T> {
    return new Backlog({
      onRoom: () => this.#notifyIfDrained(),
      onWaiting: () => this.#host.onLoopWaiting?.(),
      onLeft: (loop) => this.#onLoopLeft(loop),
      onGap: (gap, before) => this.#onLoopAtGap(gap, before),
    });
  }

  #onLoopLeft(loop: Backlog<T>): void {
    if (!this.#loops.delete(loop)) return;
    if (!this.hasReceiver && !this.#unclaimed) {
      this.#unclaimed = this.#newBacklog();
      for (const item of loop.items) this.#unclaimed.push(item);
    }
    this.#notifyIfDrained();
    this.#host.onLoopLeft?.();
  }

  #onLoopAtGap(gap: MissedMessages, before: After | undefined): Error | undefined {
    // `start` only asks for the oldest message that is kept, so this gap is not an error
    if (before === 'start') this.emitOrWarn(gap);
    else if (!this.#host.emit('gap', gap)) return this.#errorOf(gap);
    return undefined;
  }

  #errorOf(gap: MissedMessages): Error {
    // the gap of a pattern may have no channel
    return gapError({ ...gap, channel: gap.channel || this.#host.name });
  }
}
