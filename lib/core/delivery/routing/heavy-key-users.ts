/**
 * Stops a user from filling this node with copies. Only the owner of a channel can refuse a key, and it may have room when a copy has
 * none. So a node names the users of whom it holds too much, and the other nodes refuse them too. The names travel as ephemeral
 * messages, which earlier releases ignore.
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
/** A user is refused for this long after a node has last named that user. */
const NAMED_MS = 3_000;

interface HeavyKeyUsersParts extends Pick<BaseParts, 'slices' | 'timers'> {
  readonly channels: Pick<Channels, 'store'>;
  readonly directory: Pick<Directory, 'livePeers'>;
  readonly publishRouter: Pick<PublishRouter, 'publish'>;
}

export class HeavyKeyUsers {
  readonly #parts: HeavyKeyUsersParts;
  /** When each user was last named by another node. */
  readonly #namedAt = new Map<string, number>();

  constructor(parts: HeavyKeyUsersParts) {
    this.#parts = parts;
    parts.timers.every(CHECK_MS, (now) => this.#check(now), NOT_URGENT);
  }

  /** Handles an ephemeral message for this node. Returns false if it is about something else. */
  take({ channel, data }: Entry): boolean {
    if (channel !== HEAVY_USERS_CHANNEL) return false;
    const user: unknown = typeof data === 'string' ? JSON.parse(data) : null;
    if (typeof user !== 'string' || user === '') return false;
    this.#namedAt.set(user, this.#parts.slices.now);
    this.#parts.channels.store.keys.budget.setRefused(user, true);
    return true;
  }

  #check(now: number): void {
    const { budget } = this.#parts.channels.store.keys;
    for (const [user, namedAt] of this.#namedAt) {
      if (now - namedAt < NAMED_MS) continue;
      this.#namedAt.delete(user);
      budget.setRefused(user, false);
    }
    for (const user of budget.heavyUsers())
      for (const peer of this.#parts.directory.livePeers()) this.#send(user, peer, now);
  }

  #send(user: string, toNode: NodeId, now: number): void {
    const message = { channel: HEAVY_USERS_CHANNEL, data: JSON.stringify(user), kind: 'ephemeral', toNode } as const;
    const sender = { user: '', explicitId: 'heavy', publisher: '', seq: 0 };
    this.#parts.publishRouter.publish({ ...message, ...sender, firstTriedAt: now, done: () => undefined }, now);
  }
}
