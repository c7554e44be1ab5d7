/**
 * The publishes with `keep: false` that wait for a connection, or for room on a slow uplink, where they would delay the stored
 * ones. Only the newest value of a key waits. It takes the place of the older one, so every key gets its turn.
 */

import type { PublishItem } from '../../wire/messages.js';
import { CLIENT_LIMITS } from './limits.js';
import type { PendingPublish } from './publish-queue.js';

export class EphemeralQueue {
  #waiting: PendingPublish[] = [];

  get length(): number {
    return this.#waiting.length;
  }

  add(publish: PendingPublish): void {
    const waiting = this.#waiting;
    const i = this.#indexOfKey(publish.item);
    if (i >= 0) return waiting.splice(i, 1, publish)[0]!.drop();
    if (waiting.push(publish) <= CLIENT_LIMITS.ephemeralsMax) return;
    const oldestWithoutKey = waiting.findIndex(({ item }) => item.key === undefined);
    waiting.splice(Math.max(0, oldestWithoutKey), 1)[0]!.drop();
  }

  /** Drops the value that waits for the key of this stored message, after which it would otherwise arrive. */
  onStored(item: PublishItem): void {
    const i = this.#indexOfKey(item);
    if (i >= 0) this.#waiting.splice(i, 1)[0]!.drop();
  }

  /** Removes and returns the publishes that pass the test, which must not publish. */
  take(test: (publish: PendingPublish) => boolean): PendingPublish[] {
    const taken: PendingPublish[] = [];
    this.#waiting = this.#waiting.filter((publish) => !(test(publish) && taken.push(publish)));
    return taken;
  }

  #indexOfKey({ channel, key }: PublishItem): number {
    return key === undefined ? -1 : this.#waiting.findIndex(({ item }) => item.key === key && item.channel === channel);
  }
}
