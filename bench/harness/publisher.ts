/**
 * The publisher of a run. `flood` keeps a fixed number of deliveries outstanding, the same for every system, so that a slow one
 * is measured by its speed and not by how much it queues. `pace` sends at a fixed rate, however slow the system is.
 */
import { createServer } from 'node:net';
import { setImmediate as immediate, setTimeout as pause } from 'node:timers/promises';
import { WIRES } from '../peers/wires/registry.js';
import { channelName, type PublisherWire, type Wire } from '../peers/wires/wire.js';
import { nowMicros } from './clock.js';
import { fillPayload, paddedPayload } from './payload.js';
import type { ReadersSetup } from './readers.js';
import { exposeToParent } from './remote.js';
import { type RequestsSent, sendRequests } from './requests.js';
import { percentile, percentiles } from './stats.js';

export interface PublisherSetup extends ReadersSetup {
  readonly payloadBytes: number;
  readonly wantsAcks: boolean;
  /** Connects to every node instead of the first, for `route`, and floods with these sizes instead of `WINDOW` and `BATCH`. */
  readonly apps?: { readonly window: number; readonly batch: number } | undefined;
}

/** Maximum in flight: deliveries to readers in a flood, unacknowledged messages in a burst. */
const WINDOW = 8_192;
const BATCH = 256;
const SEND_INTERVAL_MS = 1;
/** A flood's messages have all arrived after this time. */
const UNDER_WAY_MS = 1_000;
const PROBLEMS_MAX = 20;

export class LoadPublisher {
  readonly #setup: PublisherSetup;
  /** By node. */
  readonly #wires: readonly PublisherWire[];
  readonly #unflushed = new Set<PublisherWire>();
  /** By channel, the node at which it is published; the first if it has none. */
  #nodes: readonly number[] = [];
  readonly #channelNames: readonly string[];
  readonly #sentPerChannel: Int32Array;
  readonly #readersPerChannel: number;
  readonly #payload: Buffer;
  /** Unacknowledged messages by id; kept only if acknowledgements are requested. */
  readonly #unacked = new Map<number, { readonly channel: number; readonly sequence: number }>();
  /** For protocols that acknowledge whole flushes, in order: the id after the last message of each unanswered flush. */
  readonly #flushEnds: number[] = [];
  #flushed = 0;
  readonly #problems: string[] = [];
  /** By how much each tick of `pace` was late. */
  #lateMs: number[] = [];
  /** Messages sent in all; also the id of the next one. */
  #sent = 0;
  #acked = 0;
  #refused = 0;
  #lastAckAt = 0;
  #longestSilenceMs = 0;
  #delivered = 0;
  #roundRobinIndex = 0;
  #mode: 'flood' | 'pace' | undefined;
  #afterAck: ((id: number) => void) | undefined;

  constructor(setup: PublisherSetup, ready: () => void) {
    this.#setup = setup;
    this.#sentPerChannel = new Int32Array(setup.channels);
    this.#readersPerChannel = setup.readers / setup.channels;
    this.#payload = paddedPayload(setup.payloadBytes);
    // the readers keep sending their total number of deliveries, as a double; only the newest matters
    createServer((socket) => {
      let rest = Buffer.alloc(0);
      socket.on('error', () => {});
      socket.on('data', (data) => {
        rest = Buffer.concat([rest, data]);
        const whole = rest.length - (rest.length % 8);
        if (whole > 0) this.#delivered = rest.readDoubleLE(whole - 8);
        rest = rest.subarray(whole);
        this.#fillWindow();
      });
    }).listen(setup.progressPath);
    this.#channelNames = Array.from({ length: setup.channels }, (_, channel) => channelName(setup.kind, channel));
    const endpoints = setup.apps === undefined ? setup.endpoints.slice(0, 1) : setup.endpoints;
    let connecting = endpoints.length;
    const link = {
      kind: setup.kind,
      channels: this.#channelNames,
      wantsAcks: setup.wantsAcks,
      ready: () => void (--connecting === 0 && ready()),
      acked: (id: number) => this.#onAcked(id),
      flushAcked: () => {
        const end = this.#flushEnds.shift() ?? 0;
        for (let id = this.#acked + this.#refused; id < end; id++) this.#onAcked(id);
      },
      refused: (id: number, why: string) => {
        this.#refused++;
        this.#problem(`refused message ${id}: ${why}`);
      },
      reportProblem: (why: string) => this.#problem(`publisher: ${why}`),
    };
    this.#wires = endpoints.map((_, node) => WIRES[setup.wire].publisher(link, setup.endpoints.slice(node)));
  }

  /** Stops a flood, and publishes each channel at this node from then on. A channel's messages keep their order. */
  async route(nodes: readonly number[]): Promise<void> {
    this.stop();
    await pause(UNDER_WAY_MS);
    this.#nodes = nodes;
  }

  /** Publishes to random channels, as fast as the window allows, until `stop`. */
  flood(): void {
    this.#mode = 'flood';
    this.#fillWindow();
  }

  /** Publishes `rate` messages per second until `stop`, to random channels or to each in turn. */
  pace(rate: number, order: 'random' | 'round-robin' = 'random'): void {
    this.#mode = 'pace';
    this.#lateMs = [];
    const startedAt = performance.now();
    let sent = 0;
    const tick = (dueAt: number) => {
      if (this.#mode !== 'pace') return;
      const now = performance.now();
      this.#lateMs.push(now - dueAt);
      for (const target = Math.floor(((now - startedAt) * rate) / 1e3); sent < target; sent++) {
        this.#send(order === 'random' ? this.#randomChannel() : this.#nextChannel());
        if (sent % BATCH === BATCH - 1) this.#flush();
      }
      this.#flush();
      setTimeout(tick, SEND_INTERVAL_MS, now + SEND_INTERVAL_MS);
    };
    tick(startedAt);
  }

  stop(): void {
    this.#mode = undefined;
  }

  /**
   * Publishes `count` messages to each channel, in round-robin order, as fast as they are acknowledged. Resolves with true when
   * all are answered, or with false when none has been acknowledged for `silenceMaxMs`.
   */
  async burst(count: number, silenceMaxMs: number): Promise<boolean> {
    this.#lastAckAt = performance.now(); // silence counts from here
    for (let left = count * this.#setup.channels; left > 0; left--) {
      this.#send(this.#nextChannel());
      if (left % BATCH !== 1) continue; // counted down, so that the last message ends a batch
      this.#flush();
      await immediate();
      if (!(await this.#untilAnswered(WINDOW, silenceMaxMs))) return false;
    }
    return this.#untilAnswered(0, silenceMaxMs);
  }

  /** Keeps `count` messages in flight for this time: each acknowledgement sends the next. Returns when the last is answered. */
  async keepInFlight(count: number, seconds: number, silenceMaxMs: number) {
    const startedAt = performance.now();
    const sentAt = new Map<number, number>();
    const waitsMs: number[] = [];
    const send = (): void => {
      // what one read of the socket acknowledges is replaced with one write
      if (this.#flushed === this.#sent) queueMicrotask(() => this.#flush());
      sentAt.set(this.#sent, performance.now());
      this.#send(this.#randomChannel());
    };
    this.#afterAck = (id) => {
      waitsMs.push(this.#lastAckAt - sentAt.get(id)!);
      sentAt.delete(id);
      if (this.#lastAckAt < startedAt + seconds * 1e3) send();
    };
    for (let index = 0; index < count; index++) send();
    await pause(seconds * 1e3);
    if (!(await this.#untilAnswered(0, silenceMaxMs))) throw new Error(`${sentAt.size} publishes got no answer`);
    this.#afterAck = undefined;
    const [p50Ms, p99Ms] = percentiles(waitsMs, 0.5, 0.99) as [number, number];
    return { count: waitsMs.length, perSecond: (waitsMs.length * 1e3) / (this.#lastAckAt - startedAt), p50Ms, p99Ms };
  }

  /** Publishes to the first node, one message per HTTP request. */
  publishOverHttp(connections: number, seconds: number): Promise<RequestsSent> {
    const { wire, endpoints, payloadBytes: bytes } = this.#setup;
    const { request } = WIRES[wire] as Wire;
    return sendRequests(request!, endpoints[0]!, { channels: this.#channelNames, bytes, connections, seconds });
  }

  /** What was sent and answered. Waits for outstanding answers, as `burst` does. */
  async state(silenceMaxMs: number) {
    if (this.#setup.wantsAcks) await this.#untilAnswered(0, silenceMaxMs);
    return {
      sentPerChannel: this.#sentPerChannel,
      sent: this.#sent,
      acked: this.#acked,
      unacked: [...this.#unacked.values()],
      problems: this.#problems,
      lateP99Ms: percentile(this.#lateMs, 0.99),
      longestSilenceMs: this.#longestSilenceMs,
    };
  }

  /** Waits until at most `unansweredMax` messages are unanswered. Returns false if none is acknowledged for `silenceMaxMs`. */
  async #untilAnswered(unansweredMax: number, silenceMaxMs: number): Promise<boolean> {
    const from = performance.now();
    while (this.#sent - this.#acked - this.#refused > unansweredMax) {
      if (performance.now() - Math.max(from, this.#lastAckAt) > silenceMaxMs) return false;
      await pause(1);
    }
    return true;
  }

  #send(channel: number): void {
    const sequence = this.#sentPerChannel[channel]!++;
    fillPayload(this.#payload, sequence, channel, nowMicros());
    if (this.#setup.wantsAcks) this.#unacked.set(this.#sent, { channel, sequence });
    const wire = this.#wires[this.#nodes[channel] ?? 0]!;
    this.#unflushed.add(wire);
    wire.add(this.#sent++, channel, this.#payload);
  }

  #flush(): void {
    if (this.#flushed === this.#sent) return;
    this.#flushed = this.#sent;
    if (this.#setup.wantsAcks) this.#flushEnds.push(this.#sent);
    for (const wire of this.#unflushed) wire.flush();
    this.#unflushed.clear();
  }

  #randomChannel(): number {
    return Math.floor(Math.random() * this.#setup.channels);
  }

  #nextChannel(): number {
    return this.#roundRobinIndex++ % this.#setup.channels;
  }

  #fillWindow(): void {
    const { window, batch: batchMax } = this.#setup.apps ?? { window: WINDOW, batch: BATCH };
    // at most half the window, so that the next batch can go out before this one is fully delivered
    const batch = Math.max(1, Math.min(batchMax, Math.floor(window / this.#readersPerChannel / 2)));
    while (this.#mode === 'flood' && (this.#sent + batch) * this.#readersPerChannel - this.#delivered <= window) {
      for (let index = 0; index < batch; index++) this.#send(this.#randomChannel());
      this.#flush();
    }
  }

  #onAcked(id: number): void {
    const now = performance.now();
    if (this.#lastAckAt > 0) this.#longestSilenceMs = Math.max(this.#longestSilenceMs, now - this.#lastAckAt);
    this.#lastAckAt = now;
    this.#acked++;
    this.#unacked.delete(id);
    this.#afterAck?.(id);
  }

  #problem(why: string): void {
    if (this.#problems.length < PROBLEMS_MAX) this.#problems.push(why);
  }
}

exposeToParent((setup: PublisherSetup) => {
  return new Promise<LoadPublisher>((resolve) => {
    // `ready` may be called while the constructor still runs, before `publisher` is set
    const publisher: LoadPublisher = new LoadPublisher(setup, () => setImmediate(() => resolve(publisher)));
  });
});
