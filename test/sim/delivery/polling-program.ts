/**
 * A simulated client that uses plain HTTP instead of halod's client library. It polls from the position of the last answer,
 * sometimes at another node, and publishes messages, usually with an id. It repeats a publish until it gets a final answer. It
 * remembers only its position, not the messages, so it cannot recognise a message that comes again from another log.
 */

import { hasContent } from '../../../lib/wire/message-kind.js';
import type { WireMessage } from '../../../lib/wire/messages.js';
import { entryOf, type HistoryBody } from '../checkers/history.js';
import type { DownReason, ProcessPorts, Program } from '../world-hosts.js';
import type { CallAnswer, CallMessage, HttpPollCall, HttpPublishCall } from './calls.js';
import { type ClientPlan, type ClientWorld, FIRST_PUBLISH_DELAY_MS } from './client-program.js';

const POLL_WAIT_MS = 1_000;
/** A poll fails if it has no answer this long after the end of its wait. */
const ANSWER_DELAY_MAX_MS = 1_500;
const PUBLISH_TIMEOUT_MS = 3_000;
/** The pause before the next attempt is a random time between these two. */
const RETRY_DELAY_MS = [50, 250] as const;
const REDIRECTS_MAX = 5;
/** Share of polls that go to a random node instead of the same one as before. */
const NODE_CHANGE_SHARE = 0.2;

interface Call {
  readonly url: string;
  readonly request: { readonly poll: HttpPollCall } | { readonly publish: HttpPublishCall };
  readonly deadlineAt: number;
  /** The node's id, once the link to it is up. */
  peer: string | undefined;
  /** `answer`: undefined if there was none. */
  done(answer: CallAnswer | undefined, now: number): void;
}

interface Polling {
  readonly channel: string;
  position: string;
  /** The node to poll next. */
  url: string;
  /** The node that returned `position`. */
  positionFrom: string;
  redirects: number;
  pollAt: number;
}

interface Publishing {
  readonly ch: string;
  readonly n: number;
  readonly call: HttpPublishCall;
  readonly retryUntil: number;
  tryAt: number;
  /** The message may be stored, because an attempt got no final answer. */
  mayBeStored: boolean;
}

interface PollBody {
  readonly messages: readonly WireMessage[];
  readonly position: string;
  readonly gaps?: readonly { readonly reason: Extract<HistoryBody, { kind: 'gap' }>['reason'] }[];
}

const NEVER = Number.POSITIVE_INFINITY;

export class PollingProgram implements Program {
  readonly id: string;
  readonly generation = 1;
  readonly #plan: ClientPlan;
  readonly #world: ClientWorld;
  readonly #ports: ProcessPorts;
  readonly #calls = new Map<number, Call>();
  /** URL → id of the node, while the link to it is up. */
  readonly #peers = new Map<string, string>();
  readonly #pollings: Polling[];
  readonly #publishings = new Set<Publishing>();
  /** Channel → number of the last message. */
  readonly #lastNumbers = new Map<string, number>();
  #lastCall = 0;
  #publishAt = NEVER;

  constructor(plan: ClientPlan, world: ClientWorld, ports: ProcessPorts) {
    this.#plan = plan;
    this.#world = world;
    this.#ports = ports;
    this.id = `client-${ports.host}`;
    this.#pollings = plan.reads.map((channel) => ({
      channel,
      position: '',
      url: '',
      positionFrom: '',
      redirects: 0,
      pollAt: NEVER,
    }));
  }

  get pending(): number {
    return this.#publishings.size;
  }

  get isReading(): boolean {
    return this.#pollings.every(({ position }) => position !== '');
  }

  start(now: number): void {
    const { writes, everyMs } = this.#plan;
    if (writes.length > 0) this.#publishAt = now + FIRST_PUBLISH_DELAY_MS + this.#ports.random.next() * everyMs;
    for (const polling of this.#pollings) {
      this.#world.record({ kind: 'sub', client: this.id, ch: polling.channel, after: 'now', withoutLibrary: true });
      polling.url = this.#anyUrl();
      this.#poll(polling, now);
    }
  }

  nextWakeAt(): number {
    let at = this.#publishAt;
    for (const { deadlineAt } of this.#calls.values()) at = Math.min(at, deadlineAt);
    for (const { pollAt } of this.#pollings) at = Math.min(at, pollAt);
    for (const { tryAt } of this.#publishings) at = Math.min(at, tryAt);
    return at;
  }

  tick(now: number): void {
    for (const [number, call] of [...this.#calls]) {
      if (now < call.deadlineAt) continue;
      if (call.peer !== undefined) this.#ports.send(call.peer, call.url, { call: number, hangUp: true });
      this.#endCall(number, undefined, now);
    }
    for (const polling of this.#pollings) if (now >= polling.pollAt) this.#poll(polling, now);
    for (const publishing of this.#publishings) if (now >= publishing.tryAt) this.#try(publishing, now);
    if (now >= this.#publishAt) this.#publish(now);
  }

  onLinkUp(peer: string, _generation: number, _now: number, dialed?: string): void {
    if (dialed === undefined) return;
    this.#peers.set(dialed, peer);
    for (const [number, call] of this.#calls) {
      if (call.peer !== undefined || call.url !== dialed) continue;
      call.peer = peer;
      this.#ports.send(peer, call.url, { call: number, ...call.request } satisfies CallMessage);
    }
  }

  onLinkDown(peer: string, _why: DownReason, now: number): void {
    for (const [url, id] of this.#peers) if (id === peer) this.#peers.delete(url);
    for (const [number, call] of [...this.#calls]) if (call.peer === peer) this.#endCall(number, undefined, now);
  }

  onDialFailed(url: string, _why: 'refused' | 'timeout' | 'self', now: number): void {
    for (const [number, call] of [...this.#calls]) {
      if (call.peer === undefined && call.url === url) this.#endCall(number, undefined, now);
    }
  }

  onMessage(from: string, message: unknown, now: number): void {
    const { call: number, ...answer } = message as { call: number } & CallAnswer;
    if (this.#calls.get(number)?.peer === from) this.#endCall(number, answer as CallAnswer, now);
  }

  // calls

  #call(url: string, request: Call['request'], deadlineAt: number, done: Call['done']): void {
    const number = ++this.#lastCall;
    const peer = this.#peers.get(url);
    this.#calls.set(number, { url, request, deadlineAt, peer, done });
    if (peer === undefined) this.#ports.dial(url);
    else this.#ports.send(peer, url, { call: number, ...request } satisfies CallMessage);
  }

  #endCall(number: number, answer: CallAnswer | undefined, now: number): void {
    const call = this.#calls.get(number);
    this.#calls.delete(number);
    call?.done(answer, now);
  }

  #anyUrl(): string {
    const { urls } = this.#world;
    return urls[Math.floor(this.#ports.random.next() * urls.length)]!;
  }

  #pauseMs(): number {
    return RETRY_DELAY_MS[0] + this.#ports.random.next() * (RETRY_DELAY_MS[1] - RETRY_DELAY_MS[0]);
  }

  // reading

  #poll(polling: Polling, now: number): void {
    polling.pollAt = NEVER;
    const { channel, position } = polling;
    const waitMs = position === '' ? 0 : POLL_WAIT_MS;
    const poll = { channel, after: position, waitMs, relay: this.#plan.withoutLibrary === 'relayed' };
    this.#call(polling.url, { poll }, now + waitMs + ANSWER_DELAY_MAX_MS, (answer, at) =>
      this.#onPollAnswer(polling, answer, at),
    );
  }

  #onPollAnswer(polling: Polling, answer: CallAnswer | undefined, now: number): void {
    if (answer !== undefined && 'redirect' in answer && polling.redirects < REDIRECTS_MAX) {
      polling.redirects++;
      polling.url = answer.redirect;
      return this.#poll(polling, now);
    }
    polling.redirects = 0;
    if (answer === undefined || !('polled' in answer)) {
      polling.url = this.#anyUrl();
      polling.pollAt = now + this.#pauseMs();
      return;
    }
    this.#recordAnswer(polling, JSON.parse(answer.polled) as PollBody);
    if (this.#ports.random.next() < NODE_CHANGE_SHARE) polling.url = this.#anyUrl();
    // without this pause of about 300 ms there would be a poll for each message, which makes the run much slower
    polling.pollAt = now + 2 * this.#pauseMs();
  }

  #recordAnswer(polling: Polling, { messages, position, gaps = [] }: PollBody): void {
    const { record } = this.#world;
    const reader = { client: this.id, ch: polling.channel };
    // for the checkers, a reader that continues at another node has a new connection
    if (polling.position === '') record({ kind: 'subscribed', ...reader, recovered: true, position });
    else if (polling.positionFrom !== polling.url)
      record({ kind: 'sub', ...reader, after: 'position', withoutLibrary: true });
    polling.positionFrom = polling.url;
    polling.position = position;
    // `position` is after the last message of the answer, so it is the end of the gap only if the answer has no messages
    const gapEnd = messages.length === 0 ? { position } : {};
    for (const { reason } of gaps) record({ kind: 'gap', ...reader, reason, ...gapEnd });
    for (const message of messages) {
      // unstored messages, deletions and deleted messages have no number to record
      if (message.keep === false || !hasContent(message)) continue;
      const { p, n, hash } = message.data as { p: string; n: number; hash: string };
      const at = entryOf(message.position);
      record({ kind: 'callback', ...reader, p, n, hash, ...(at === undefined ? {} : { at }) });
    }
  }

  // publishing

  #publish(now: number): void {
    const { writes, everyMs, window, untilMs = NEVER } = this.#plan;
    this.#publishAt = now + everyMs * (0.5 + this.#ports.random.next());
    if (!this.#world.isPublishing() || this.pending >= window || this.#world.now() > untilMs) return;
    const ch = writes[Math.floor(this.#ports.random.next() * writes.length)]!;
    const n = (this.#lastNumbers.get(ch) ?? 0) + 1;
    this.#lastNumbers.set(ch, n);
    const p = this.id;
    const hash = `${p}/${ch}/${n}`;
    this.#world.record({ kind: 'pub-invoke', ch, p, n, hash, unordered: true });
    const call = { channel: ch, ...this.#identify(hash), data: JSON.stringify({ p, n, hash }) };
    // without an id or a number there is no retry, because it could store the message twice
    const retryUntil = 'id' in call || 'seq' in call ? now + this.#world.publishDeadlineMs : now;
    const publishing: Publishing = { ch, n, call, retryUntil, tryAt: now, mayBeStored: false };
    this.#publishings.add(publishing);
    this.#try(publishing, now);
  }

  /** How the node can recognise a retry: by an id, as number 1 of a new publisher session, or not at all. */
  #identify(hash: string): Pick<HttpPublishCall, 'id' | 'publisher' | 'seq'> {
    const { random } = this.#ports;
    const { idShare = 1 } = this.#plan;
    if (idShare === 1 || random.next() < idShare) return { id: hash };
    return random.next() < 0.5 ? { publisher: random.name(12), seq: 1 } : {};
  }

  #try(publishing: Publishing, now: number): void {
    publishing.tryAt = NEVER;
    const { call: publish } = publishing;
    const deadlineAt = now + PUBLISH_TIMEOUT_MS;
    this.#call(this.#anyUrl(), { publish }, deadlineAt, (answer, at) => this.#onPublishAnswer(publishing, answer, at));
  }

  #onPublishAnswer(publishing: Publishing, answer: CallAnswer | undefined, now: number): void {
    const { ch, n } = publishing;
    const message = { ch, p: this.id, n };
    if (answer !== undefined && 'published' in answer) {
      const { copies, position } = answer.published;
      const at = entryOf(position);
      this.#publishings.delete(publishing);
      return this.#world.record({ kind: 'pub-ok', ...message, copies, ...(at === undefined ? {} : { at }) });
    }
    const isFinal = answer !== undefined && 'error' in answer && !answer.error.retry;
    if (isFinal && !publishing.mayBeStored) {
      this.#publishings.delete(publishing);
      return this.#world.record({ kind: 'pub-fail', ...message, code: answer.error.code });
    }
    publishing.mayBeStored = true;
    if (!isFinal && now < publishing.retryUntil) {
      publishing.tryAt = now + this.#pauseMs();
      return;
    }
    this.#publishings.delete(publishing);
    this.#world.record({ kind: 'pub-unknown', ...message });
  }
}
