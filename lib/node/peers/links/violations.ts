/** Counts how often peers break the protocol, and puts a peer that does so too often in quarantine. */

import { LIMITS } from '../../../base/limits.js';
import type { NodeId } from '../../../wire/ids.js';

const VIOLATIONS_FOR_QUARANTINE = 3;
const VIOLATION_WINDOW_MS = 60_000;
const QUARANTINE_MS = 300_000;

interface Violations {
  count: number;
  readonly firstAt: number;
  /** When the quarantine ends; 0 if there was none. */
  quarantinedUntil: number;
}

export class ProtocolViolations {
  readonly #byPeer = new Map<NodeId, Violations>();

  /** Returns how long the peer is refused, in ms; 0 if it may reconnect at once. */
  record(peer: NodeId, now: number): number {
    let entry = this.#byPeer.get(peer);
    if (entry === undefined || now - entry.firstAt >= VIOLATION_WINDOW_MS)
      entry = { count: 0, firstAt: now, quarantinedUntil: 0 };
    entry.count++;
    if (entry.count >= VIOLATIONS_FOR_QUARANTINE) entry.quarantinedUntil = now + QUARANTINE_MS;
    // the most recent goes to the end, so that the oldest is dropped if there are too many
    this.#byPeer.delete(peer);
    this.#byPeer.set(peer, entry);
    if (this.#byPeer.size > LIMITS.membersMax) this.#byPeer.delete(this.#byPeer.keys().next().value!);
    return Math.max(0, entry.quarantinedUntil - now);
  }

  isQuarantined(peer: NodeId, now: number): boolean {
    return (this.#byPeer.get(peer)?.quarantinedUntil ?? 0) > now;
  }
}
