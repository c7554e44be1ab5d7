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
}

/** Maximum in flight: deliveries to readers in a flood, unacknowledged messages in a burst. */
const WINDOW = 8_192;
const BATCH = 256;
const SEND_INTERVAL_MS = 1;
const SWEEP_INTERVAL_MS = 20;
/** A prime, so that steps of this size visit every channel. */
const CHANNEL_STRIDE = 7_919;
const PROBLEMS_MAX = 20;

export class LoadPublisher {
  readonly #setup: PublisherSetup;
  /** By app. */
  readonly #wires: readonly PublisherWire[];
  readonly #sentPerApp: number[];
  readonly #deliveredPerApp: number[];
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
  #roundRobinIndex = 0;
  #mode: 'flood' | 'pace' | undefined;
  #afterAck: ((id: number) => void) | undefined;

  constructor(setup: PublisherSetup, ready: () => void) {
    this.#setup = setup;
    const { endpoints } = setup;
    const apps = setup.apps === undefined ? 1 : endpoints.length;
    this.#sentPerApp = Array(apps).fill(0);
    this.#deliveredPerApp = Array(apps).fill(0);
    this.#sentPerChannel = new Int32Array(setup.channels * apps);
    this.#readersPerChannel = setup.readers / setup.channels;
    this.#payload = paddedPayload(setup.payloadBytes);
    // the readers keep sending the number of deliveries from each app, as doubles; only the newest report matters
    createServer((socket) => {
      let rest = Buffer.alloc(0);
      socket.on('error', () => {});
      socket.on('data', (data: Buffer) => {
        rest = Buffer.concat([rest, data]);
        const whole = rest.length - (rest.length % (8 * apps));
        for (let app = 0; whole > 0 && app < apps; app++)
          this.#deliveredPerApp[app] = rest.readDoubleLE(whole - 8 * (apps - app));
        rest = rest.subarray(whole);
        this.#fillWindow();
      });
    }).listen(setup.progressPath);
    this.#channelNames = Array.from({ length: setup.channels }, (_, channel) => channelName(setup.kind, channel));
    let connecting = apps;
    const link = {
      kind: setup.kind,
      channels: this.#channelNames,
      wantsAcks: setup.wantsAcks,
      shards: setup.shards,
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
    this.#wires = Array.from({ length: apps }, (_, app) =>
      WIRES[setup.wire].publisher(link, [...endpoints.slice(app), ...endpoints.slice(0, app)]),
    );
  }

  /** Publishes as fast as the window allows, until `stop`. */
  flood(): void {
    this.#mode = 'flood';
    this.#fillWindow();
  }

  /** Publishes `rate` messages per second until `stop`, to random channels. */
  pace(rate: number): void {
    this.#mode = 'pace';
    this.#lateMs = [];
    const startedAt = performance.now();
    let sent = 0;
    const tick = (dueAt: number) => {
      if (this.#mode !== 'pace') return;
      const now = performance.now();
      this.#lateMs.push(now - dueAt);
      for (const target = Math.floor(((now - startedAt) * rate) / 1e3); sent < target; sent++) {
        this.#send(this.#randomChannel());
        if (sent % BATCH === BATCH - 1) this.#flush();
      }
      this.#flush();
      setTimeout(tick, SEND_INTERVAL_MS, now + SEND_INTERVAL_MS);
    };
    tick(startedAt);
  }

  /** Publishes one message to each of the channels `from` to `to` (exclusive), at `rate` messages per second. */
  async sweep(from: number, to: number, rate: number): Promise<void> {
    const startedAt = performance.now();
    for (let channel = from; channel < to;) {
      await pause(SWEEP_INTERVAL_MS);
      const due = Math.min(to, from + ((performance.now() - startedAt) * rate) / 1e3);
      while (channel < due) this.#send(channel++);
      this.#flush();
    }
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

  #send(channel: number, app = 0): void {
    const checkedChannel = app * this.#setup.channels + channel;
    const sequence = this.#sentPerChannel[checkedChannel]!++;
    fillPayload(this.#payload, sequence, checkedChannel, nowMicros());
    if (this.#setup.wantsAcks) this.#unacked.set(this.#sent, { channel: checkedChannel, sequence });
    this.#sentPerApp[app]!++;
    this.#wires[app]!.add(this.#sent++, channel, this.#payload);
  }

  #flush(app = 0): void {
    if (this.#flushed === this.#sent) return;
    this.#flushed = this.#sent;
    if (this.#setup.wantsAcks) this.#flushEnds.push(this.#sent);
    this.#wires[app]!.flush();
  }

  #randomChannel(): number {
    return Math.floor(Math.random() * this.#setup.channels);
  }

  #nextChannel(): number {
    return this.#roundRobinIndex++ % this.#setup.channels;
  }

  #fillWindow(): void {
    if (this.#mode !== 'flood') return;
    const { apps, channels } = this.#setup;
    const { window, batch: batchMax } = apps ?? { window: WINDOW, batch: BATCH };
    // at most half the window, so that the next batch can go out before this one is fully delivered
    const batch = Math.max(1, Math.min(batchMax, Math.floor(window / this.#readersPerChannel / 2)));
    for (const [app, delivered] of this.#deliveredPerApp.entries()) {
      while ((this.#sentPerApp[app]! + batch) * this.#readersPerChannel - delivered <= window) {
        for (let index = 0; index < batch; index++)
          this.#send(apps ? (this.#sent * CHANNEL_STRIDE) % channels : this.#randomChannel(), app);
        this.#flush(app);
      }
    }
  }

  #onAcked(id: number): void {
    this.#lastAckAt = performance.now();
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
