/** Records the events of one reader, and remembers which messages it got, so that the run can wait for the missing ones. */

import type { GapReason } from '../../../lib/wire/messages.js';
import { entryOf, hashOf } from '../../../test/sim/checkers/history.js';
import type { HistoryFile } from '../harness/recorder.js';
import { NOT_RECOVERED, type ReaderPlan } from './plan.js';

/** The data of every message: its publisher, its number among the publisher's messages to the channel, and random text. */
export interface Payload {
  readonly p: string;
  readonly n: number;
  readonly x: string;
}

export function payloadHash({ p, n, x }: Payload): string {
  return hashOf(`${p} ${n} ${x}`);
}

/** The numbers of a publisher's messages that a reader has: all up to `#allUpTo`, and the later ones in `#later`. */
class ReceivedNumbers {
  highest = 0;
  #allUpTo = 0;
  readonly #later = new Set<number>();

  add(n: number): void {
    this.highest = Math.max(this.highest, n);
    if (n > this.#allUpTo) this.#later.add(n);
    while (this.#later.delete(this.#allUpTo + 1)) this.#allUpTo++;
  }

  has(n: number): boolean {
    return n <= this.#allUpTo || this.#later.has(n);
  }
}

/** Methods named after an event record that it happened. */
export class ReaderRecorder {
  readonly plan: ReaderPlan;
  readonly counts = { delivered: 0, gaps: 0 };
  /** Resolves when every channel is subscribed. */
  readonly untilSubscribed: Promise<void>;
  /** Id or URL of the node that the reader is connected to; '' for none, `?` if the transport does not say. */
  node = '';
  readonly #file: HistoryFile;
  readonly #subscribed = new Set<string>();
  /** By `<channel> <publisher>`. */
  readonly #received = new Map<string, ReceivedNumbers>();
  /** Channels in which Centrifugo's client has skipped messages. */
  readonly #unrecovered = new Set<string>();
  #onSubscribed!: () => void;

  constructor(plan: ReaderPlan, file: HistoryFile) {
    this.plan = plan;
    this.#file = file;
    this.untilSubscribed = new Promise((resolve) => {
      this.#onSubscribed = resolve;
    });
  }

  get channels(): readonly string[] {
    const { user, channels } = this.plan;
    return user === '' ? channels : [`@${user}`, ...channels];
  }

  /** Called before the reader connects. */
  subscribing(): void {
    const withoutLibrary = this.#isWithoutLibrary ? { withoutLibrary: true as const } : {};
    for (const ch of this.channels)
      this.#file.record({ kind: 'sub', client: this.plan.client, ch, after: 'now', ...withoutLibrary });
  }

  /**
   * Records new subscriptions for a reader without the library, because it may get some messages again on a new connection. The
   * library drops such repetitions.
   */
  #reconnected(): void {
    if (!this.#isWithoutLibrary) return;
    for (const ch of this.#subscribed)
      this.#file.record({ kind: 'sub', client: this.plan.client, ch, after: 'position', withoutLibrary: true });
  }

  get #isWithoutLibrary(): boolean {
    return !this.plan.transport.startsWith('library');
  }

  subscribed(ch: string, recovered: boolean, position?: string): void {
    this.#subscribed.add(ch);
    const where = position === undefined ? {} : { position };
    this.#file.record({ kind: 'subscribed', client: this.plan.client, ch, recovered, ...where });
    if (this.#subscribed.size === this.channels.length) this.#onSubscribed();
  }

  message({ channel, data, position }: { channel: string; data: unknown; position?: string }): void {
    const payload = data as Payload;
    // The library's positions cover all that the reader has. Only those of other clients begin with the message's own entry.
    const at = this.#isWithoutLibrary && position !== undefined ? entryOf(position) : undefined;
    this.#file.record({
      kind: 'callback',
      client: this.plan.client,
      ch: channel,
      p: String(payload?.p),
      n: Number(payload?.n),
      hash: payload ? payloadHash(payload) : '',
      ...(at === undefined ? {} : { at }),
    });
    this.counts.delivered++;
    const key = `${channel} ${payload?.p}`;
    let received = this.#received.get(key);
    if (received === undefined) {
      received = new ReceivedNumbers();
      this.#received.set(key, received);
    }
    received.add(Number(payload?.n));
  }

  gap(ch: string, reason: GapReason, position?: string): void {
    this.counts.gaps++;
    const where = position === undefined ? {} : { position };
    this.#file.record({ kind: 'gap', client: this.plan.client, ch, reason, ...where });
  }

  /** Centrifugo's clients learn neither the reason for a gap nor where it ends. */
  notRecovered(ch: string): void {
    this.counts.gaps++;
    this.#unrecovered.add(ch);
    this.#file.record({ kind: 'gap', client: this.plan.client, ch, reason: NOT_RECOVERED });
  }

  state(state: string, reason: string): void {
    if (state === 'connected') {
      this.node = reason.split(' ', 1)[0] || '?';
      this.#reconnected();
    } else if (state !== 'moving' && state !== 'error') this.node = '';
    this.#file.record({ kind: 'state', client: this.plan.client, state, reason });
  }

  has(channel: string, publisher: string, n: number): boolean {
    const received = this.#received.get(`${channel} ${publisher}`);
    return received !== undefined && (received.has(n) || (this.#unrecovered.has(channel) && n < received.highest));
  }
}
