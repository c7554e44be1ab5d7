/**
 * Stops a user from filling this node with replicated keys. Only a channel's owner can refuse a key, and the owner may
 * have room when a copy has none. So each node reports the users whose keys take too much of its memory, and its peers
 * refuse their keys too. A node that is far beyond its budget has them refuse all keys. The reports are
 * ephemeral messages.
 */

import type { Entry } from '../../../wire/entry/entry.js';
import type { NodeId } from '../../../wire/ids.js';
import type { Directory } from '../../cluster/directory.js';
import type { BaseParts } from '../../host/base-parts.js';
import type { Channels } from '../../log/channels.js';
import { NOT_URGENT } from '../../runtime/timers.js';
import type { PublishRouter } from './publish-router.js';

const HEAVY_USERS_CHANNEL = '#keys:heavy';
const CHECK_MS = 250;
/** A user is refused for this long after a node has last reported that user. */
const REPORT_TTL_MS = 3_000;

interface HeavyKeyUsersParts extends Pick<BaseParts, 'slices' | 'timers'> {
  readonly channels: Pick<Channels, 'store'>;
  readonly directory: Pick<Directory, 'livePeers'>;
  readonly publishRouter: Pick<PublishRouter, 'publish'>;
}

export class HeavyKeyUsers {
  readonly #parts: HeavyKeyUsersParts;
  /** When each user was last reported by another node. */
  readonly #reportedAt = new Map<string, number>();

  constructor(parts: HeavyKeyUsersParts) {
    this.#parts = parts;
    parts.timers.every(CHECK_MS, (now) => this.#check(now), NOT_URGENT);
  }

  /** If the ephemeral message is a peer's report, begins to refuse the user's keys and returns true. Readers must not get a report. */
  intercept({ channel, data }: Entry): boolean {
    if (channel !== HEAVY_USERS_CHANNEL) return false;
    const user: unknown = typeof data === 'string' ? JSON.parse(data) : null;
    if (typeof user !== 'string') return false;
    this.#reportedAt.set(user, this.#parts.slices.now);
    this.#parts.channels.store.keys.budget.setRefused(user, true);
    return true;
  }

  #check(now: number): void {
    const { budget } = this.#parts.channels.store.keys;
    for (const [user, reportedAt] of this.#reportedAt) {
      if (now - reportedAt < REPORT_TTL_MS) continue;
      this.#reportedAt.delete(user);
      budget.setRefused(user, false);
    }
    for (const user of budget.heavyUsers())
      for (const peer of this.#parts.directory.livePeers()) this.#report(user, peer, now);
  }

  #report(user: string, toNode: NodeId, now: number): void {
    const message = { channel: HEAVY_USERS_CHANNEL, data: JSON.stringify(user), kind: 'ephemeral', toNode } as const;
    const sender = { user: '', explicitId: 'heavy', publisher: '', seq: 0 };
    this.#parts.publishRouter.publish({ ...message, ...sender, firstTriedAt: now, done: () => undefined }, now);
  }
}
