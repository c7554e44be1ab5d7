/**
 * Measures whether a link carries data at a useful rate. It uses WebSocket pings, which queue behind the frames, and which
 * every node answers.
 */

import type { WebSocket } from 'ws';
import { socketOf } from '../../process/net/ws-internals.js';

/** A link that carries this much (512 kbit/s) is busy and not broken, however long its queue is. */
const BYTES_PER_MS_MIN = 64;
/** How much longer a ping may take than the bytes ahead of it and of its pong would need at that rate. */
const LAG_MS_MAX = 2_000;
/** A busy link is pinged once both have passed, so that few of the bytes that count as ahead of a ping have in fact arrived. */
const PING_AFTER = { bytes: 8 * 1024, ms: 500 } as const;
/** A trial sends 128 kB, in control frames of the largest size that WebSocket allows. */
const TRIAL_FRAMES = 1_024;
const TRIAL_PAYLOAD = Buffer.alloc(125);
const LAST_TRIAL_PAYLOAD = Buffer.alloc(TRIAL_PAYLOAD.length, 1);

export function isOfTrial(payload: Buffer): boolean {
  return payload.length === TRIAL_PAYLOAD.length;
}

/** Calls `onPassed` once a burst that fills many packets has reached the peer. */
export function startTrial(ws: WebSocket, onPassed: () => void): void {
  const socket = socketOf(ws);
  if (socket === null) return;
  ws.on('pong', (payload) => {
    if (payload.equals(LAST_TRIAL_PAYLOAD)) onPassed();
  });
  // the first ping travels alone, so that the peer learns of the trial even if large packets are lost
  ws.ping(TRIAL_PAYLOAD);
  socket.cork();
  // pongs need no answer (RFC 6455, 5.5.3), whereas ws ends a connection that sends many pings at once
  for (let i = 2; i < TRIAL_FRAMES; i++) ws.pong(TRIAL_PAYLOAD);
  ws.ping(LAST_TRIAL_PAYLOAD);
  socket.uncork();
}

export interface LinkMeterPorts {
  ping(): void;
  bytesRead(): number;
  now(): number;
}

export class LinkMeter {
  readonly #ports: LinkMeterPorts;
  #pingedAt = Number.NEGATIVE_INFINITY;
  #bytesSincePing = 0;
  #unanswered: { readonly bytesAhead: number; readonly bytesRead: number; wasLate: boolean } | null = null;

  constructor(ports: LinkMeterPorts) {
    this.#ports = ports;
  }

  onSent(bytes: number): void {
    this.#bytesSincePing += bytes;
    if (this.#bytesSincePing >= PING_AFTER.bytes && this.#ports.now() - this.#pingedAt >= PING_AFTER.ms) this.ping();
  }

  /** Does nothing while a ping is unanswered. */
  ping(): void {
    if (this.#unanswered !== null) return;
    this.#unanswered = { bytesAhead: this.#bytesSincePing, bytesRead: this.#ports.bytesRead(), wasLate: false };
    this.#pingedAt = this.#ports.now();
    this.#bytesSincePing = 0;
    this.#ports.ping();
  }

  onPong(): void {
    this.#unanswered = null;
  }

  /** Whether the same ping is late at two checks in a row. One is not enough, because after a stall the pong may wait unread. */
  checkIsTooSlow(): boolean {
    this.ping();
    const ping = this.#unanswered!;
    const bytes = ping.bytesAhead + this.#ports.bytesRead() - ping.bytesRead;
    const { wasLate } = ping;
    ping.wasLate = this.#ports.now() - this.#pingedAt >= LAG_MS_MAX + bytes / BYTES_PER_MS_MIN;
    return wasLate && ping.wasLate;
  }
}
