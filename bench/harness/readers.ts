/**
 * The process with all readers of a run. It connects them, lets the protocol of the measured system (`wire`) parse frames, checks
 * every payload and records times. With every system, a reader that loses its connection waits up to half a second, then
 * connects to another node.
 */

import { connect, type Socket } from 'node:net';
import { setTimeout as pause } from 'node:timers/promises';
import { WIRES, type WireName } from '../peers/wires/registry.js';
import { type ChannelKind, channelName, type Endpoint, type ReaderLink, type ReaderWire } from '../peers/wires/wire.js';
import { Checker } from './checker.js';
import { nowMicros } from './clock.js';
import { tokenOf } from './credentials.js';
import { channelAt, findPayload, microsAt, PAYLOAD_BYTES_MIN, sequenceAt } from './payload.js';
import { exposeToParent } from './remote.js';
import { percentiles } from './stats.js';
import { LeanWebSocket } from './websocket.js';

export interface ReadersSetup extends Pick<ReaderLink, 'isBehindBalancer' | 'shards'> {
  readonly wire: WireName;
  readonly endpoints: readonly Endpoint[];
  readonly kind: ChannelKind;
  readonly readers: number;
  /** Reader r reads channel r mod channels. */
  readonly channels: number;
  /** Path of the socket that tells the publisher how much has arrived. */
  readonly progressPath: string;
  /**
   * There is an app at every node instead of only the first, and each floods with these sizes. Order is only defined among the
   * messages of one app, so channel c of app a is numbered and checked as channel a × channels + c.
   */
  readonly apps?: { readonly window: number; readonly batch: number };
}

const RECONNECT_DELAY_MAX_MS = 500;
/** With more handshakes at once, this one process would answer so late that servers give up on its connections. */
const RECONNECTING_MAX = 1_000;
const REDIRECTS_MAX = 10;
/** Slows down a loop of redirects. */
const REDIRECT_LOOP_PAUSE_MS = 100;
const PROBLEMS_MAX = 20;
const SAMPLES_MAX = 4_000_000;

interface Reader {
  readonly index: number;
  readonly wire: ReaderWire;
  socket: LeanWebSocket | undefined;
  /** The current node, or the next one while disconnected. */
  endpoint: Endpoint;
  redirects: number;
  shouldConnect: boolean;
  onAttached: () => void;
}

export class Readers {
  readonly #setup: ReadersSetup;
  readonly #checker: Checker;
  readonly #readers: Reader[];
  readonly #problems: string[] = [];
  readonly #progress: Socket;
  readonly #deliveredPerApp: Float64Array;
  readonly #reconnecting = new Set<Reader>();
  readonly #dueToReconnect: Reader[] = [];
  /** The nodes that new connections go to. */
  #endpoints: readonly Endpoint[];
  #latenciesMs: number[] = [];
  #sampling: 'each-reader' | 'last-reader' | undefined;
  /** By message, the number of readers that have it; only messages that some readers still lack. */
  readonly #arrivals = new Map<number, number>();
  #isReportScheduled = false;

  constructor(setup: ReadersSetup) {
    this.#setup = setup;
    const { readers, channels, endpoints } = setup;
    const apps = setup.apps === undefined ? 1 : endpoints.length;
    const channelOf = (index: number) => Math.floor(index / readers) * channels + ((index % readers) % channels);
    this.#checker = new Checker(Int32Array.from({ length: readers * apps }, (_, index) => channelOf(index)));
    this.#deliveredPerApp = new Float64Array(apps);
    this.#endpoints = endpoints;
    this.#progress = connect(setup.progressPath).on('error', () => {});
    this.#readers = Array.from({ length: setup.readers }, (_, index) => this.#create(index));
    setInterval(() => {
      for (const reader of this.#readers) if (reader.socket?.isOpen) reader.wire.everySecond?.();
    }, 1_000);
  }

  /** Spreads all further connections over these nodes only, as a load balancer would. */
  useNodes(nodes: readonly number[]): void {
    this.#endpoints = nodes.map((node) => this.#setup.endpoints[node]!);
    for (const reader of this.#readers) reader.endpoint = this.#endpoints[reader.index % nodes.length]!;
  }

  /** Connects readers `from` to `to` (exclusive), `atOnce` at a time. Resolves when all are attached. */
  async connect(from: number, to: number, atOnce: number): Promise<void> {
    let next = from;
    const connectNext = async () => {
      while (next < to) {
        const reader = this.#readers[next++]!;
        await new Promise<void>((resolve) => {
          reader.onAttached = resolve;
          this.#open(reader);
        });
      }
    };
    await Promise.all(Array.from({ length: atOnce }, connectNext));
  }

  mark(): { delivered: number; atMicros: number } {
    return { delivered: this.#checker.delivered, atMicros: nowMicros() };
  }

  /** Starts to record latencies: of every delivery, or for each message only that of its last delivery. */
  sample(readers: 'each-reader' | 'last-reader'): void {
    this.#sampling = readers;
  }

  /** Stops recording latencies, and returns their percentiles. */
  latencies(): { p50Ms: number; p99Ms: number; p999Ms: number; maxMs: number } {
    this.#sampling = undefined;
    const [p50Ms, p99Ms, p999Ms, maxMs] = percentiles(this.#latenciesMs, 0.5, 0.99, 0.999, 1);
    this.#latenciesMs = [];
    return { p50Ms: p50Ms!, p99Ms: p99Ms!, p999Ms: p999Ms!, maxMs: maxMs! };
  }

  disconnectAll(): void {
    for (const reader of this.#readers) {
      reader.shouldConnect = false;
      reader.socket?.destroy();
    }
  }

  /** Resolves when the readers together have received `count` messages since the start, or none for `silenceMaxMs`. */
  async awaitDelivered(count: number, silenceMaxMs: number): Promise<void> {
    let previous = -1;
    for (let changedAt = 0; this.#checker.delivered < count; await pause(1)) {
      if (this.#checker.delivered !== previous) changedAt = performance.now();
      else if (performance.now() - changedAt > silenceMaxMs) return;
      previous = this.#checker.delivered;
    }
  }

  results() {
    return { faults: this.#checker.faults, progress: this.#checker.progress(), problems: this.#problems };
  }

  #create(index: number): Reader {
    const { wire, endpoints, kind, channels, isBehindBalancer, shards } = this.#setup;
    const link: ReaderLink = {
      reader: index,
      kind,
      channel: channelName(kind, index % channels),
      token: endpoints[0]!.isSecure ? tokenOf(channelName('own', index)) : undefined,
      isBehindBalancer,
      shards,
      send: (text) => reader.socket?.send(text),
      ready: () => this.#attached(reader),
      deliver: (data, start, end) => this.#deliver(index, data, start, end),
      redirect: (host, port) => this.#redirect(reader, { ...reader.endpoint, host, port }),
      reportProblem: (why) => this.#problem(`reader ${index}: ${why}`),
    };
    const reader: Reader = {
      index,
      wire: WIRES[wire].reader(link),
      socket: undefined,
      endpoint: endpoints[index % endpoints.length]!,
      redirects: 0,
      shouldConnect: false,
      onAttached: () => {},
    };
    return reader;
  }

  #open(reader: Reader): void {
    reader.shouldConnect = true;
    this.#dial(reader);
  }

  #dial(reader: Reader): void {
    const { wire, endpoint } = reader;
    const socket = new LeanWebSocket(
      { ...endpoint, ...wire.upgrade() },
      {
        onOpen: () => wire.opened(),
        onMessage: (data, start, end) => wire.message(data, start, end),
        onClose: (code, why) => reader.socket === socket && this.#closed(reader, `${code} ${why}`),
      },
    );
    reader.socket = socket;
  }

  #attached(reader: Reader): void {
    reader.redirects = 0;
    reader.onAttached();
    if (this.#reconnecting.delete(reader)) this.#reconnectDue();
  }

  #redirect(reader: Reader, endpoint: Endpoint): void {
    const isLoop = ++reader.redirects > REDIRECTS_MAX;
    if (isLoop) this.#problem(`reader ${reader.index}: redirected ${REDIRECTS_MAX} times in a row`);
    reader.endpoint = endpoint;
    this.#detach(reader)?.destroy();
    setTimeout(() => reader.shouldConnect && this.#dial(reader), isLoop ? REDIRECT_LOOP_PAUSE_MS : 0);
  }

  #closed(reader: Reader, why: string): void {
    this.#detach(reader);
    if (this.#reconnecting.delete(reader)) this.#reconnectDue();
    if (!reader.shouldConnect) return;
    this.#problem(`reader ${reader.index}: connection closed: ${why}`);
    const endpoints = this.#endpoints;
    const failed = endpoints.findIndex(({ port }) => port === reader.endpoint.port);
    reader.endpoint = endpoints[(failed + 1) % endpoints.length]!;
    setTimeout(() => {
      this.#dueToReconnect.push(reader);
      this.#reconnectDue();
    }, Math.random() * RECONNECT_DELAY_MAX_MS);
  }

  #reconnectDue(): void {
    while (this.#dueToReconnect.length > 0 && this.#reconnecting.size < RECONNECTING_MAX) {
      const reader = this.#dueToReconnect.shift()!;
      if (!reader.shouldConnect || reader.socket !== undefined) continue;
      this.#reconnecting.add(reader);
      this.#dial(reader);
    }
  }

  #detach(reader: Reader): LeanWebSocket | undefined {
    const { socket } = reader;
    reader.wire.closed?.();
    reader.socket = undefined;
    return socket;
  }

  #deliver(reader: number, data: Buffer, start: number, end: number): void {
    const now = nowMicros();
    for (let at = findPayload(data, start, end); at >= 0;) {
      const sequence = sequenceAt(data, at);
      const channel = channelAt(data, at);
      const app = Math.floor(channel / this.#setup.channels);
      if (this.#checker.recordDelivery(app * this.#setup.readers + reader, channel, sequence)) {
        this.#deliveredPerApp[app]!++;
        if (this.#sampling !== undefined) this.#recordLatency(reader, sequence, (now - microsAt(data, at)) / 1e3);
      }
      const next = at + PAYLOAD_BYTES_MIN;
      at = next < end ? findPayload(data, next, end) : -1;
    }
    if (this.#isReportScheduled) return;
    this.#isReportScheduled = true;
    setImmediate(() => this.#reportProgress());
  }

  #recordLatency(reader: number, sequence: number, latencyMs: number): void {
    if (this.#latenciesMs.length >= SAMPLES_MAX) return;
    if (this.#sampling === 'last-reader') {
      const { readers, channels } = this.#setup;
      const key = (reader % channels) * 1e8 + sequence; // a sequence number has at most 8 digits
      const count = (this.#arrivals.get(key) ?? 0) + 1;
      if (count < readers / channels) return void this.#arrivals.set(key, count);
      this.#arrivals.delete(key);
    }
    this.#latenciesMs.push(latencyMs);
  }

  #reportProgress(): void {
    this.#isReportScheduled = false;
    const bytes = Buffer.allocUnsafe(this.#deliveredPerApp.byteLength);
    for (const [app, count] of this.#deliveredPerApp.entries()) bytes.writeDoubleLE(count, 8 * app);
    this.#progress.write(bytes);
  }

  #problem(why: string): void {
    if (this.#problems.length < PROBLEMS_MAX) this.#problems.push(why);
  }
}

exposeToParent((setup: ReadersSetup) => new Readers(setup));
