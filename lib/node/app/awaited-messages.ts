/** The messages to users' own channels for which this node awaits a receipt: see unreached.ts. */

import { FairShares } from '../../core/runtime/memory/fair-shares.js';
import { type DeletionTarget, isTarget } from '../../wire/entry/deletion.js';
import type { Entry } from '../../wire/entry/entry.js';
import { parsePosition, readUpTo } from '../../wire/position/position.js';

/**
 * A string from `receiptOf` says that the message has reached its user. The client of a long-poll confirms a message with the
 * position of its next poll, which may go to another node. So that takes two receipts, in either order: the message was in an
 * answer, and a poll began after it. The second is not enough, because a new page also begins after the message.
 */
export type DeliveryReceipt =
  string | { readonly polled: string } | { readonly channel: string; readonly position: string };

export interface AwaitedMessage extends Pick<Entry, 'channel' | 'user' | 'id'> {
  /** With all digits of long numbers. */
  readonly json: string;
  /** Absent if another node has found the message unreached. */
  readonly place?: Pick<Entry, 'logId' | 's'>;
}

interface Wait {
  readonly message: AwaitedMessage;
  readonly dueAt: number;
  /** Which of the two receipts of a long-poll has arrived. */
  half?: 'polled' | 'passed';
}

/** Limits the JSON of the awaited messages. Once a sender's share is used up, its messages are due at once. */
const CHARS_MAX = 32 * 1024 * 1024;

export function receiptOf({ channel, user, id }: Pick<Entry, 'channel' | 'user' | 'id'>): string {
  return `${channel}\n${user}\n${id}`;
}

export class AwaitedMessages {
  /** By `receiptOf`. Invariant: `dueAt` does not fall, except for those in `#dueNow`. */
  readonly #waits = new Map<string, Wait>();
  readonly #receiptsByChannel = new Map<string, Set<string>>();
  readonly #dueNow = new Set<string>();
  readonly #charsBySender = new FairShares(CHARS_MAX);

  get size(): number {
    return this.#waits.size;
  }

  hasRoomFor({ user, json }: AwaitedMessage): boolean {
    return this.#charsBySender.admits(user, json.length);
  }

  add(message: AwaitedMessage, dueAt: number | 'now'): void {
    const receipt = receiptOf(message);
    if (this.#waits.has(receipt)) return;
    if (dueAt === 'now' || !this.hasRoomFor(message)) this.#dueNow.add(receipt);
    this.#waits.set(receipt, { message, dueAt: dueAt === 'now' ? 0 : dueAt });
    const ofChannel = this.#receiptsByChannel.get(message.channel) ?? new Set();
    this.#receiptsByChannel.set(message.channel, ofChannel.add(receipt));
    this.#charsBySender.add(message.user, message.json.length);
  }

  /** Returns whether no other node needs this receipt. */
  onReceipt(receipt: DeliveryReceipt): boolean {
    if (typeof receipt === 'string') return this.#delete(receipt);
    if ('polled' in receipt) return this.#onHalf(receipt.polled, 'polled');
    for (const each of this.#receiptsByChannel.get(receipt.channel) ?? []) {
      const { place } = this.#waits.get(each)!.message;
      if (place && readUpTo(parsePosition(receipt.position), place.logId) >= place.s) this.#onHalf(each, 'passed');
    }
    return false;
  }

  /** `target` is null if the whole history was deleted. */
  onDeletion(channel: string, target: DeletionTarget | null | undefined): void {
    if (target === undefined) return;
    for (const receipt of this.#receiptsByChannel.get(channel) ?? []) {
      const { id, user } = this.#waits.get(receipt)!.message;
      if (target === null || isTarget(target, id, user)) this.#delete(receipt);
    }
  }

  takeDueBy(time: number): AwaitedMessage[] {
    const due: AwaitedMessage[] = [];
    for (const [receipt, { message, dueAt }] of this.#waits) {
      if (dueAt > time && this.#dueNow.size === 0) break;
      if (dueAt > time && !this.#dueNow.has(receipt)) continue;
      this.#delete(receipt);
      due.push(message);
    }
    return due;
  }

  #onHalf(receipt: string, half: 'polled' | 'passed'): boolean {
    const wait = this.#waits.get(receipt);
    if (wait === undefined) return false;
    wait.half ??= half;
    if (wait.half !== half) this.#delete(receipt);
    return true;
  }

  #delete(receipt: string): boolean {
    const message = this.#waits.get(receipt)?.message;
    if (message === undefined) return false;
    const ofChannel = this.#receiptsByChannel.get(message.channel)!;
    ofChannel.delete(receipt);
    if (ofChannel.size === 0) this.#receiptsByChannel.delete(message.channel);
    this.#charsBySender.add(message.user, -message.json.length);
    this.#dueNow.delete(receipt);
    return this.#waits.delete(receipt);
  }
}
