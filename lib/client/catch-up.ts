/**
 * Serves a subscription whose position in the channel differs from the client's, because it began elsewhere or its
 * iterator was too slow. It first gets the missing messages from the history, and then those that arrived meanwhile.
 * Its own `ChannelReader` drops the messages that it already has, or that lie before its start.
 */

import { HalodError } from '../base/errors.js';
import { PUBLIC_LIMITS } from '../base/public-limits.js';
import { deletionOf, isDeletedBy } from '../reader/edits.js';
import type { After, ListedDeletion, WireMessage } from '../wire/messages.js';
import { isStartWord } from '../wire/position/after.js';
import type { History } from '../wire/queries.js';
import { CLIENT_LIMITS } from './core/limits.js';
import type { ClientGap, ExportedChannel } from './core/ports.js';
import { PositionVector } from './core/position-vector.js';
import { ChannelReader, forApplication } from './core/reader.js';
import type { ClientCalls, Subscribed, Subscription } from './subscription.js';

export class CatchUp {
  /** True once the subscription's start is fixed, so that it gets every message that is published from now on. */
  isActive: boolean;
  readonly #subscription: Subscription;
  readonly #calls: ClientCalls;
  readonly #reader: ChannelReader;
  /** Deliveries that wait until the history has been read; undefined once it has. */
  #deferred: (() => void)[] | undefined = [];
  /** `#deferred` may lack deliveries, usually for lack of room, so the history must be read further. */
  #overflowed = false;
  /** Deletions that were delivered early, ahead of the messages that precede them. An `id` of null deletes all of those. */
  #earlyDeletions: ListedDeletion[] = [];
  /** Ends the subscription after the last message. Set if the channel ended before the history was read. */
  #onCaughtUp: (() => void) | undefined;

  /** `progress` says which messages the subscription already has, if it is not new. */
  constructor(subscription: Subscription, calls: ClientCalls, after: After, progress?: ExportedChannel) {
    this.#subscription = subscription;
    this.#calls = calls;
    this.isActive = progress !== undefined;
    this.#reader = new ChannelReader(subscription.channel, after, progress);
    subscription.reader = this.#reader;
    void this.#readHistory(after);
  }

  /** The subscription's iterators are full. Later messages are read from the history once the application has read enough. */
  fallBehind(): void {
    if (this.#deferred === undefined) void this.#readHistory(this.#reader.resumeAfter);
  }

  /** Reads at least one more page, because the client's reader may have begun after the last one. */
  readFurther(): void {
    this.#overflowed = true;
    this.fallBehind();
  }

  deliver(message: WireMessage): void {
    // a deletion is not deferred, because its message may be on the screen or among the unread ones
    if (message.delete && this.#deferred !== undefined && this.isActive && !this.#reader.covers(message.position)) {
      const deletion = deletionOf(message);
      // keep only the newest `deferredMax` deletions
      this.#earlyDeletions = [...this.#earlyDeletions.slice(1 - CLIENT_LIMITS.deferredMax), deletion];
      this.#subscription.onDeleted({ ...deletion, position: this.#reader.position });
    }
    this.#afterHistory(() => this.#deliverIfNew(message));
  }

  /** Ignored until `isActive`, because the first `subscribed` event is emitted with the first page of the history. */
  onSubscribed(event: Subscribed): void {
    if (this.isActive) this.#subscription.onSubscribed({ ...event, position: this.#reader.position });
  }

  onGap(gap: ClientGap, before: After): void {
    // a gap that has not moved the position may be anywhere, so even a subscription that is past that position gets it
    const isLocated = isStartWord(before) || !covers(before, gap.position);
    this.#afterHistory(() => {
      if (isLocated && this.#reader.covers(gap.position)) return;
      this.#reportGap(gap);
      this.#reader.onGap(gap.position, gap.reason);
    });
  }

  /** Calls `end` once all earlier messages have been delivered. */
  onEnd(end: () => void): void {
    if (this.#deferred === undefined) end();
    else this.#onCaughtUp = end;
  }

  #afterHistory(deliver: () => void): void {
    if (this.#deferred === undefined) return deliver();
    // if the queue is full, drop the delivery, and read it from the history later
    if (this.#deferred.length < CLIENT_LIMITS.deferredMax) this.#deferred.push(deliver);
    else this.#overflowed = true;
  }

  async #readHistory(start: After): Promise<void> {
    const subscription = this.#subscription;
    for (let after = start; !subscription.closed;) {
      // defer deliveries already while waiting for the application to read its backlog
      this.#deferred = [];
      // `now` is requested at once, so that the request precedes the application's next publish
      if (after !== 'now') await subscription.waitForRoom();
      // drop what has arrived so far, because the next page includes it
      this.#deferred = [];
      this.#overflowed = false;
      const page = await this.#requestPage(after);
      if (subscription.closed) return;
      if (page === undefined) {
        await new Promise((resolve) => setTimeout(resolve, CLIENT_LIMITS.retryCapMs));
        continue;
      }
      this.#deliverPage(page);
      // an empty page that has moved the position is not the last one: its messages were deleted
      const isLast = after === 'now' || (page.messages.length === 0 && page.position === after);
      if (isLast && !this.#overflowed) break;
      after = page.position;
    }
    const deferred = this.#deferred ?? [];
    this.#deferred = undefined;
    // if one of these fills the iterator again, `#afterHistory` defers the rest once more
    for (const deliver of deferred) this.#afterHistory(deliver);
    if (this.#deferred !== undefined) return;
    this.#earlyDeletions = [];
    this.#onCaughtUp?.();
  }

  /** Returns undefined if the request failed and may be repeated, or if the subscription has failed. */
  async #requestPage(after: After): Promise<History | undefined> {
    try {
      return await this.#subscription.history({ after, limit: PUBLIC_LIMITS.historyMessagesMax });
    } catch (error) {
      if (!(error instanceof HalodError) || !error.retry) this.#subscription.fail(error as Error);
      return undefined;
    }
  }

  #deliverPage(page: History): void {
    const { channel } = this.#subscription;
    // an application that resumes from here must get the messages of this page
    const position = page.messages.length > 0 ? this.#reader.position : page.position;
    if (!this.isActive) {
      this.isActive = true;
      this.#subscription.onSubscribed({ channel, position, recovered: !page.gap });
      this.#calls.onActive();
    }
    if (page.gap) {
      const gap = { channel, reason: 'age', position } as const;
      this.#reportGap(gap);
      this.#calls.emitGap(gap);
    }
    const deletions = [...(page.deleted ?? [])];
    for (const message of page.messages) {
      while (deletions.length > 0 && covers(message.position, deletions[0]!.position))
        this.#applyDeletion(deletions.shift()!);
      this.#deliverIfNew(message);
    }
    for (const deletion of deletions) this.#applyDeletion(deletion);
    // the subscription uses the versions to skip edits that it already has
    for (const edit of page.edited ?? []) this.#deliverUnlessDeleted(edit);
    // the reason `unknown` makes the reader remove the lost logs, which the page's position no longer names
    if (page.gap) this.#reader.onGap(page.position, 'unknown');
    else this.#reader.onPosition(page.position);
  }

  #deliverIfNew(message: WireMessage): void {
    let result = this.#reader.check(message);
    if (result === 'hole') {
      // a hole is expected here: the gap was already reported, or the history begins here, or it omits a deleted message
      this.#reader.allowJumps();
      result = this.#reader.check(message);
    }
    if (result !== 'new') return;
    const accepted = forApplication(message, this.#reader.accept(message));
    if (accepted === undefined) return;
    if (message.delete) return this.#applyDeletion(deletionOf(message));
    this.#deliverUnlessDeleted(message, accepted);
  }

  #deliverUnlessDeleted(message: WireMessage, accepted = message): void {
    const isDeleted = (deletion: ListedDeletion): boolean =>
      isDeletedBy(deletion, message) && covers(deletion.position, message.position);
    if (!this.#earlyDeletions.some(isDeleted)) this.#subscription.deliver(accepted);
  }

  #applyDeletion(deletion: ListedDeletion): void {
    const { id, user, position } = deletion;
    this.#reader.onPosition(position);
    if (id === null) this.#reader.freeIds();
    if (
      this.#earlyDeletions.some((early) => early.id === id && early.user === user && covers(early.position, position))
    )
      return;
    this.#subscription.onDeleted({ ...deletion, position: this.#reader.position });
  }

  #reportGap(gap: ClientGap): void {
    this.#reader.allowJumps();
    this.#subscription.onGap(gap, this.#reader.resumeAfter);
  }
}

/** Whether a reader at position `a` has everything that a reader at `b` has. */
function covers(a: string, b: string): boolean {
  return new PositionVector(a).covers(b);
}
