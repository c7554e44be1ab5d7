/**
 * Publishers with a fixed rate. Each numbers its messages per channel and records the result that the library or the node
 * reports: stored, refused, or unknown.
 */
import { randomUUID } from 'node:crypto';
import { setTimeout as pause } from 'node:timers/promises';
import { connect, publisher } from '../../../lib/client/index.js';
import { entryOf } from '../../../test/sim/checkers/history.js';
import type { HistoryFile } from '../harness/recorder.js';
import { type Payload, payloadHash } from './log.js';
import type { PublisherPlan } from './plan.js';

/** A publisher pauses while as many messages are unanswered as it sends in this time, or `PENDING_LIMIT_MIN` if that is more. */
const PENDING_LIMIT_S = 20;
const PENDING_LIMIT_MIN = 50;
const PUBLISH_INTERVAL_MS = 10;
const HTTP_RETRY_FOR_MS = 30_000;
const HTTP_TIMEOUT_MS = 6_000;
/** Makes a message about 128 bytes long. */
const PADDING = '.'.repeat(88);

interface Stored {
  readonly position: string;
  readonly copies: number;
}

/** @throws an error with a `code` */
type Send = (channel: string, data: Payload) => Promise<Stored>;

export class TorturePublisher {
  readonly plan: PublisherPlan;
  /** By channel: the highest acknowledged number, or over HTTP, where no order is guaranteed, all of them. */
  readonly ackedNumbers = new Map<string, number[]>();
  readonly #recorder: HistoryFile;
  readonly #send: Send;
  readonly #lastNumbers = new Map<string, number>();
  readonly #pending = new Set<Promise<void>>();
  readonly #counts = { acked: 0, unknown: 0, refused: 0 };
  #timer: NodeJS.Timeout | undefined;
  #nextIndex = 0;

  constructor(plan: PublisherPlan, urls: readonly string[], recorder: HistoryFile) {
    this.plan = plan;
    this.#recorder = recorder;
    this.#send = senderOf(plan, urls);
  }

  get counts() {
    return { ...this.#counts, pending: this.#pending.size };
  }

  start(): void {
    const { perSecond } = this.plan;
    const pendingLimit = Math.max(PENDING_LIMIT_MIN, perSecond * PENDING_LIMIT_S);
    const startedAt = performance.now();
    let sent = 0;
    this.#timer = setInterval(() => {
      const due = Math.floor(((performance.now() - startedAt) / 1_000) * perSecond);
      // After a stall of a second, or while too many are unanswered, the due messages are skipped, not sent later in one burst.
      if (due - sent > perSecond || this.#pending.size >= pendingLimit) sent = due;
      for (; sent < due; sent++) this.#publish(this.#nextChannel());
    }, PUBLISH_INTERVAL_MS);
  }

  async burst(count: number): Promise<void> {
    const all: Promise<void>[] = [];
    for (let i = 0; i < count; i++) for (const channel of this.plan.channels) all.push(this.#publish(channel));
    await Promise.all(all);
  }

  /** Resolves when every publish has its result. */
  async stop(): Promise<void> {
    clearInterval(this.#timer);
    while (this.#pending.size > 0) await Promise.all(this.#pending);
  }

  #nextChannel(): string {
    const { channels, channelOrder } = this.plan;
    return channels[
      channelOrder === 'round-robin' ? this.#nextIndex++ % channels.length : Math.floor(Math.random() * channels.length)
    ]!;
  }

  #noteAcked(ch: string, n: number): void {
    const acked = this.ackedNumbers.get(ch);
    if (acked === undefined) this.ackedNumbers.set(ch, [n]);
    else if (this.plan.via === 'http') acked.push(n);
    else acked[0] = Math.max(acked[0]!, n);
  }

  #publish(ch: string): Promise<void> {
    const done = this.#publishOne(ch).finally(() => this.#pending.delete(done));
    this.#pending.add(done);
    return done;
  }

  async #publishOne(ch: string): Promise<void> {
    const { name: p, via, copies: requiredCopies = 2 } = this.plan;
    const n = (this.#lastNumbers.get(ch) ?? 0) + 1;
    this.#lastNumbers.set(ch, n);
    const data = { p, n, x: `${Math.random().toString(36).slice(2)}${PADDING}` };
    const unordered = via === 'http' ? { unordered: true as const } : {};
    this.#recorder.record({ kind: 'pub-invoke', p, n, ch, hash: payloadHash(data), ...unordered });
    try {
      const { position, copies } = await this.#send(ch, data);
      const at = entryOf(position);
      const entry = at === undefined ? {} : { at };
      this.#recorder.record({ kind: 'pub-ok', p, n, ch, copies, due: requiredCopies, ...entry });
      this.#counts.acked++;
      this.#noteAcked(ch, n);
    } catch (error) {
      const { code = String(error) } = error as { readonly code?: string };
      const isRefused = REFUSAL_CODES.has(code);
      this.#recorder.record(
        isRefused ? { kind: 'pub-fail', p, n, ch, code } : { kind: 'pub-unknown', p, n, ch, why: code },
      );
      this.#counts[isRefused ? 'refused' : 'unknown']++;
    }
  }
}

/** Codes after which a message is certainly not stored. */
const REFUSAL_CODES = new Set(['bad-request', 'bad-channel', 'too-large', 'forbidden', 'unauthorized']);

function senderOf(plan: PublisherPlan, urls: readonly string[]): Send {
  if (plan.via === 'http') return (channel, data) => publishOverHttp(urls, plan, channel, data);
  const client = plan.via === 'client' ? connect([...urls]) : publisher([...urls]);
  return (channel, data) => client.publish(channel, data) as Promise<Stored>;
}

/** Sends the message to one random node after another, always with the same id, until an answer is final. */
async function publishOverHttp(
  urls: readonly string[],
  { apiKey }: PublisherPlan,
  channel: string,
  data: Payload,
): Promise<Stored> {
  const headers = {
    'content-type': 'application/json',
    ...(apiKey === undefined ? {} : { authorization: `Bearer ${apiKey}` }),
  };
  const body = JSON.stringify({ channel, data, id: randomUUID() });
  const deadline = performance.now() + HTTP_RETRY_FOR_MS;
  for (let tries = 0; performance.now() < deadline; tries++) {
    const url = urls[Math.floor(Math.random() * urls.length)]!;
    const answer = await post(`${url}/v1/publish`, headers, body);
    if (answer !== undefined && !('error' in answer)) return answer;
    if (answer?.error.retry === false) {
      // An earlier try may have stored the message, even if there was no answer. So only a refusal of the first try is certain.
      const { code, message } = answer.error;
      throw Object.assign(new Error(message), { code: tries === 0 ? code : `retried, then ${code}` });
    }
    await pause(50 + Math.random() * 200);
  }
  throw Object.assign(new Error('no answer in time'), { code: 'unknown' });
}

interface Refusal {
  readonly error: { readonly code: string; readonly message: string; readonly retry: boolean };
}

/** Returns undefined if there is no answer. */
async function post(
  url: string,
  headers: Readonly<Record<string, string>>,
  body: string,
): Promise<Stored | Refusal | undefined> {
  try {
    const response = await fetch(url, { method: 'POST', headers, body, signal: AbortSignal.timeout(HTTP_TIMEOUT_MS) });
    return (await response.json()) as Stored | Refusal;
  } catch {
    return undefined;
  }
}
