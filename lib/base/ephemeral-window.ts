/**
 * How many bytes of ephemeral messages may be on their way to the other end of a connection. A proxy or the system accepts far
 * more than a slow link can carry, and stored messages would wait behind all of it. So, as in TCP Vegas, the window follows the
 * round-trip time: it grows while answers come quickly, and shrinks when they show that a queue has formed.
 */

/** About 25 positions of a cursor. A link of 100 kbit/s carries them in a third of a second. */
export const WINDOW_BYTES_MIN = 4_096;
/** For how long the messages of a full window may queue. */
const QUEUE_MS = 200;
/** A longer round trip is more likely a queue than a distance. */
const BASE_MS_MAX = 500;
/** The window stays within this multiple of what is in use, because the link may become slow at any time. */
const GROWTH_MAX = 3;

export class EphemeralWindow {
  #bytes = WINDOW_BYTES_MIN;
  /** The round-trip time without a queue. */
  #baseMs = BASE_MS_MAX;

  get bytes(): number {
    return this.#bytes;
  }

  /** The other end has answered after `roundTripMs`. `bytesAhead` were on their way when the question was sent. */
  onAnswer(bytesAhead: number, roundTripMs: number): void {
    // so few bytes form no queue, so their delay may also raise the base, as after a change to another network
    this.#baseMs = Math.min(roundTripMs, bytesAhead > WINDOW_BYTES_MIN ? this.#baseMs : BASE_MS_MAX);
    const growth = Math.min(GROWTH_MAX, (this.#baseMs + QUEUE_MS) / roundTripMs);
    // a quick answer to a part of the window says nothing against the rest
    const kept = growth < 1 ? 0 : Math.min(this.#bytes, bytesAhead * GROWTH_MAX);
    this.#bytes = Math.max(WINDOW_BYTES_MIN, bytesAhead * growth, kept);
  }
}
