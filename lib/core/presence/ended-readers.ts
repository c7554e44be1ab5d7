/**
 * Readers whose connection has just ended, in channels for which no owner has asked for reports. A long-poll may be over before
 * the owner's `track` arrives, and its user must be reported all the same.
 */
import { LIMITS } from '../../wire/limits.js';
import type { PresentUser } from '../../wire/presence.js';
import { entriesOf, visitInSteps } from '../visit-in-steps.js';
import { CHECK_COST, PRESENCE_TIMES } from './times.js';

/** Users and channels together, so that mass leaving takes little memory. Beyond it, a poll only counts if `track` finds it open. */
export const ENDED_READERS_MAX = 20_000;

export interface EndedReader {
  readonly member: PresentUser;
  readonly goneAt: number;
}

export class EndedReaders {
  /** By channel, then by user, earliest first. Anonymous readers count as one, which keeps the channel occupied. */
  readonly #channels = new Map<string, Map<string, EndedReader>>();
  #userCount = 0;

  get size(): number {
    return this.#channels.size;
  }

  add(channel: string, member: PresentUser, now: number): void {
    this.delete(channel, member.user);
    if (this.#userCount + this.size >= ENDED_READERS_MAX) return;
    const users = this.#channels.get(channel) ?? new Map<string, EndedReader>();
    this.#channels.set(channel, users);
    // a room with more users is not listed anyway
    if (users.size >= LIMITS.presenceListedMax) return;
    users.set(member.user, { member, goneAt: now + PRESENCE_TIMES.goneMs });
    this.#userCount++;
  }

  delete(channel: string, user: string): void {
    if (this.#channels.get(channel)?.delete(user)) this.#userCount--;
  }

  /** Removes the channel, and returns those of its readers that may still come back. */
  take(channel: string, now: number): EndedReader[] {
    const ended = [...(this.#channels.get(channel)?.values() ?? [])];
    this.#channels.delete(channel);
    this.#userCount -= ended.length;
    return ended.filter(({ goneAt }) => now < goneAt);
  }

  expire(now: number): Iterable<number, void> {
    return visitInSteps(entriesOf(this.#channels), ([channel, users]) => {
      const cost = CHECK_COST * (1 + users.size);
      for (const [user, { goneAt }] of users) if (now >= goneAt) this.delete(channel, user);
      if (users.size === 0) this.#channels.delete(channel);
      return cost;
    });
  }
}
