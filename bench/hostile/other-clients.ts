/** The honest clients beside the hostile one: users who read their own channels, an app that publishes to them, newcomers. */
import { WebSocket } from 'ws';
import { API_KEY, tokenOf } from '../harness/credentials.js';
import { percentiles } from '../harness/stats.js';
import { BUSY_CHANNEL } from './patterns.js';

const READERS = 100;
const MESSAGES_PER_SECOND = 200;
/** Messages to `BUSY_CHANNEL`, which the hostile client requests. */
const LARGE_PER_SECOND = 10;
const LARGE_BYTES = 50_000;
const NEWCOMERS_PER_SECOND = 4;
/** A new client gives up after this time, which is then recorded as its latency. */
const NEWCOMER_TIMEOUT_MS = 30_000;

export interface Latency {
  readonly count: number;
  readonly p50Ms: number;
  readonly p99Ms: number;
}

export class OtherClients {
  readonly #url: string;
  /** Latencies in ms. */
  #delivery: number[] = [];
  #connecting: number[] = [];
  readonly #timers: NodeJS.Timeout[] = [];
  readonly #sockets = new Set<WebSocket>();
  readonly #tokens: string[] = [];
  #newcomers = 0;
  /** The number of readers whose connections ended unexpectedly. */
  lost = 0;

  constructor(url: string) {
    this.#url = url.replace(/^http/, 'ws');
  }

  async start(): Promise<void> {
    for (let i = 0; i < READERS; i++) this.#tokens.push(tokenOf(`reader${i}`));
    await Promise.all(this.#tokens.map((token, i) => this.#read(token, i)));
    const app = await this.#open({ authorization: `Bearer ${API_KEY}` });
    let sent = 0;
    const publish = (channel: string, data: unknown): void =>
      app.send(JSON.stringify({ type: 'publish', ref: sent, messages: [{ channel, data }] }));
    this.#every(1_000 / MESSAGES_PER_SECOND, () => publish(`@reader${sent++ % READERS}`, performance.now()));
    this.#every(1_000 / LARGE_PER_SECOND, () => publish(BUSY_CHANNEL, 'x'.repeat(LARGE_BYTES)));
    this.#every(1_000 / NEWCOMERS_PER_SECOND, () => this.#connectNewcomer());
  }

  /** Latencies since the last call: from a publish to its reader, and from a new client's first packet to `connected`. */
  takeLatencies(): { readonly delivery: Latency; readonly connecting: Latency } {
    const taken = { delivery: latencyOf(this.#delivery), connecting: latencyOf(this.#connecting) };
    this.#delivery = [];
    this.#connecting = [];
    return taken;
  }

  stop(): void {
    for (const timer of this.#timers) clearInterval(timer);
    for (const socket of this.#sockets) socket.terminate();
  }

  #every(ms: number, act: () => void): void {
    this.#timers.push(setInterval(act, ms));
  }

  /** Needs no subscription: every connection gets the messages of its user's own channel. */
  async #read(token: string, i: number): Promise<void> {
    const socket = await this.#open({ authorization: `Bearer ${token}`, 'x-forwarded-for': `203.0.113.${i}` });
    socket.on('message', (frame: Buffer) => {
      const message = JSON.parse(frame.toString()) as { type: string; data: number };
      if (message.type === 'message') this.#delivery.push(performance.now() - message.data);
    });
    socket.on('close', () => {
      this.lost++;
    });
  }

  #connectNewcomer(): void {
    const i = this.#newcomers++;
    const startedAt = performance.now();
    const socket = new WebSocket(`${this.#url}/v1/ws`, {
      headers: { authorization: `Bearer ${this.#tokens[i % READERS]}`, 'x-forwarded-for': `192.0.2.${i % 250}` },
      handshakeTimeout: NEWCOMER_TIMEOUT_MS,
    });
    const done = (ms: number): void => {
      clearTimeout(timer);
      this.#connecting.push(ms);
      socket.terminate();
    };
    const timer = setTimeout(() => done(NEWCOMER_TIMEOUT_MS), NEWCOMER_TIMEOUT_MS);
    socket.once('message', () => done(performance.now() - startedAt));
    socket.on('error', () => undefined);
  }

  #open(headers: Record<string, string>): Promise<WebSocket> {
    return new Promise((resolve, reject) => {
      const socket = new WebSocket(`${this.#url}/v1/ws`, { headers, perMessageDeflate: false });
      this.#sockets.add(socket);
      socket.once('open', () => resolve(socket));
      socket.once('error', reject);
    });
  }
}

function latencyOf(samples: readonly number[]): Latency {
  const [p50Ms, p99Ms] = percentiles(samples, 0.5, 0.99) as [number, number];
  return { count: samples.length, p50Ms, p99Ms };
}
