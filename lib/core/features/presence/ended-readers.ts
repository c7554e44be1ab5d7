/**
 * Readers whose connection has just ended. A long-poll may be over before a query or the owner's `track` (its request for reports)
 * arrives, and its user must still be reported.
 */

import { LIMITS } from '../../../base/limits.js';
import { TIMEOUTS } from '../../../base/timeouts.js';
import { ANONYMOUS } from '../../../wire/entry/entry.js';
import type { PresentUser } from '../../../wire/peer/presence.js';
import { FairShares } from '../../runtime/memory/fair-shares.js';
import { COST } from '../../runtime/slices.js';
import { entriesOf, visitInSteps } from '../../runtime/visit-in-steps.js';
import type { ClientReader } from './types.js';

/** The limit for readers plus channels. Beyond it, a long-poll is only reported if it is open when `track` arrives. */
export const ENDED_READERS_MAX = 20_000;

export interface EndedReader {
  readonly member: PresentUser;
  readonly goneAt: number;
}

export class EndedReaders {
  /** By channel, then by user, earliest first. Anonymous readers count as one, which keeps the channel occupied. */
  readonly #channels = new Map<string, Map<string, EndedReader>>();
  /** Keeps one user from filling the limit. Invariant: each reader in `#channels` counts once here, and no channel there is empty. */
  readonly #shares = new FairShares(ENDED_READERS_MAX);

  get size(): number {
    return this.#channels.size;
  }

  add(channel: string, member: PresentUser, now: number): void {
    const earlier = this.#channels.get(channel)?.get(member.user);
    if (earlier !== undefined && now < earlier.goneAt && !replaces(!member.onlyReads, earlier)) return;
    this.delete(channel, member.user);
    if (!this.#shares.admits(member.user || ANONYMOUS, 1, this.#shares.used + this.size)) return;
    const users = this.#channels.get(channel) ?? new Map<string, EndedReader>();
    this.#channels.set(channel, users);
    // a room with more users is not listed anyway
    if (users.size >= LIMITS.presenceListedMax) return;
    users.set(member.user, { member, goneAt: now + TIMEOUTS.goneMs });
    this.#shares.add(member.user || ANONYMOUS, 1);
  }

  /** The reader's user is connected again. */
  onSubscribe({ channel, usesPresence, session: { user } }: ClientReader): void {
    const ended = this.#channels.get(channel)?.get(user);
    if (ended !== undefined && replaces(usesPresence, ended)) this.delete(channel, user);
  }

  delete(channel: string, user: string): void {
    const users = this.#channels.get(channel);
    if (!users?.delete(user)) return;
    this.#shares.add(user || ANONYMOUS, -1);
    if (users.size === 0) this.#channels.delete(channel);
  }

  /** The readers of the channel that may still come back. */
  of(channel: string, now: number): EndedReader[] {
    return [...(this.#channels.get(channel)?.values() ?? [])].filter(({ goneAt }) => now < goneAt);
  }

  /** Like `of`, but also deletes the channel's readers. */
  take(channel: string, now: number): EndedReader[] {
    const ended = this.of(channel, now);
    for (const user of this.#channels.get(channel)?.keys() ?? []) this.delete(channel, user);
    return ended;
  }

  expire(now: number): Iterable<number, void> {
    return visitInSteps(entriesOf(this.#channels), ([channel, users]) => {
      const cost = COST.check * (1 + users.size);
      for (const [user, { goneAt }] of users) if (now >= goneAt) this.delete(channel, user);
      return cost;
    });
  }
}

/** A tab that only reads must not hide its user while another tab, which uses presence, is between two connections. */
function replaces(usesPresence: boolean, ended: EndedReader): boolean {
  return usesPresence || ended.member.onlyReads === true;
}
