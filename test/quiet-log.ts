/**
 * Checks that real processes print no warning on an ordinary day. On an overloaded machine they do stall for seconds, and
 * are right to say so. So the warnings that starvation can cause are excused, but only from the time at which they can be
 * true. Tests in virtual time check when exactly a node gives them.
 */
import { createInterface } from 'node:readline';
import type { Readable } from 'node:stream';
import type { ExecutionContext } from 'ava';
import { TIMEOUTS } from '../lib/base/timeouts.js';

/** The forms of a warning: from an embedded node, from `halod start`, from the library's other parts, and an alarm. */
const WARNING = /(?:HalodWarning: |^warning |(?:^| )halod: |\bhalod \S+ (?=ALARM: |internal error: ))(.*)/;

/** These need a process that does not start, run or answer for `lastingMs`. */
const AFTER_LONG_STARVATION = [
  /^this node waits for (the other nodes|another process)/,
  // a seed, and why it cannot be reached
  /^https?:\/\/\S+: /,
  /^sharedNode has found no server yet/,
  /^too few nodes are up after a failure/,
  /repeatedly, and .*refused reads and publishes/,
  /^ALARM: stalled for/,
  /^this deployment may still lack messages/,
];

/** A few seconds are enough for these: a call times out, or a running node is taken for a failed one. */
const AFTER_SHORT_STARVATION = [
  /so publishes are refused/,
  /^this node (keeps stalling|is overloaded)/,
  /is alive, but this node cannot reach it/,
  /failed nodes still count as members/,
  /^members that are away/,
  /^no other node (answers|stays)/,
  /^this node leaves with up to/,
  // a restarted node has not joined yet when another one finds it at its old address
  /so the two stay apart/,
  // other tests use the same disk
  /^(each write to|writes to the disk|fsync in|the disk of) /,
  /cannot keep up with them|the application did not answer/,
  // a worker whose call or lease has timed out
  /^group /,
];

/** Create it before the processes start. */
export class QuietLog {
  readonly #createdAt = performance.now();
  readonly #unexpected: string[] = [];
  readonly #excused: string[] = [];
  readonly #provoked: RegExp | undefined;

  /** `provoked`: a warning that the test causes on purpose. */
  constructor(provoked?: RegExp) {
    this.#provoked = provoked;
  }

  watch(...streams: Readable[]): void {
    for (const stream of streams) createInterface(stream).on('line', (line) => this.add(line));
  }

  add(line: string, ageMs = performance.now() - this.#createdAt): void {
    const text = WARNING.exec(line)?.[1];
    if (text === undefined || this.#provoked?.test(text)) return;
    const excuses = [...AFTER_SHORT_STARVATION, ...(ageMs >= TIMEOUTS.lastingMs ? AFTER_LONG_STARVATION : [])];
    (excuses.some((excuse) => excuse.test(text)) ? this.#excused : this.#unexpected).push(text);
  }

  check(t: Pick<ExecutionContext, 'log' | 'deepEqual'>): void {
    for (const text of this.#excused) t.log(`excused, because the machine may be overloaded: ${text}`);
    t.deepEqual(this.#unexpected, [], 'an ordinary day prints no warning');
  }
}
