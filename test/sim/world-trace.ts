/**
 * The trace of a run: one line for each event, and a 64-bit hash over all events. The hash is always computed, the lines only
 * if someone reads them. The same seed gives the same hash on every machine.
 */

/** `up` and `down`: a link was opened or closed. `note`: a remark by a checker. */
const TRACE_KINDS = ['send', 'deliver', 'drop', 'up', 'down', 'start', 'stop', 'fault', 'stall', 'note'] as const;
export type TraceKind = (typeof TRACE_KINDS)[number];

/** The hash covers a kind's place in the list, not its name. So a new kind must be added at the end to keep old hashes valid. */
const CODES = new Map(TRACE_KINDS.map((kind, i) => [kind, i + 1]));

export class Trace {
  /** The two halves of the hash. They may start with any numbers. */
  #high = 0x2545f491;
  #low = 0x9e3779b9;
  eventCount = 0;
  readonly #onLine: ((line: string) => void) | undefined;

  constructor(onLine?: (line: string) => void) {
    this.#onLine = onLine;
  }

  /**
   * Adds an event between two hosts, or of one host if `from` and `to` are equal. For a fault, both are 0. The hash covers
   * `value`, a number that stands for the subject, such as its length. The line shows the subject, or what `describe` returns.
   */
  add<T>(
    time: number,
    kind: TraceKind,
    from: number,
    to: number,
    value: number,
    subject?: T,
    describe?: (subject: T) => string,
  ): void {
    this.eventCount += 1;
    // The multipliers are those of FNV-1a and MurmurHash.
    const word = Math.imul((CODES.get(kind) as number) * 0x01000193 + from, 0x85ebca6b) ^ Math.imul(to + 1, 0xc2b2ae35);
    const micros = Math.round(time * 1_000);
    this.#low = Math.imul(this.#low ^ word ^ micros, 0x01000193) ^ (this.#high >>> 15);
    this.#high = Math.imul(this.#high ^ value ^ (this.#low >>> 13), 0x5bd1e995) ^ (micros / 0x1_0000_0000);
    if (this.#onLine)
      this.#onLine(
        `${time.toFixed(3)} ${kind} ${from} ${to} ${describe ? describe(subject as T) : (subject ?? value)}`,
      );
  }

  get hash(): string {
    return (this.#high >>> 0).toString(16).padStart(8, '0') + (this.#low >>> 0).toString(16).padStart(8, '0');
  }
}
