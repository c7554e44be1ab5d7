/**
 * Limits the bytes in flight to another node to what that node has recently acknowledged per `QUEUE_MS`. For example, a
 * peer that acknowledges 30 MB/s gets a window of 3 MB. A link delivers in order, so a probe or a lease request waits
 * behind messages for about `QUEUE_MS`, whatever the speed of the link or the peer.
 */

/** Below the default timeout of a probe. A window only grows if the round trip is shorter than this. */
const QUEUE_MS = 100;
export const WINDOW_BYTES_MIN = 1024 * 1024;

export class SendWindow {
  readonly #bytesMax: number;
  #periodBeganAt = 0;
  #bytesInPeriod = 0;
  #bytesInLastPeriod = 0;

  constructor(bytesMax: number) {
    this.#bytesMax = bytesMax;
  }

  get bytes(): number {
    return Math.min(this.#bytesMax, Math.max(WINDOW_BYTES_MIN, this.#bytesInPeriod, this.#bytesInLastPeriod));
  }

  onAcknowledged(bytes: number, now: number): void {
    const periodMs = now - this.#periodBeganAt;
    if (periodMs >= QUEUE_MS) {
      this.#bytesInLastPeriod = Math.floor((this.#bytesInPeriod * QUEUE_MS) / periodMs);
      this.#bytesInPeriod = 0;
      this.#periodBeganAt = now;
    }
    this.#bytesInPeriod += bytes;
  }
}
