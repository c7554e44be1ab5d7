/** An app's pool of HTTP connections to the nodes. Requests are encoded in advance, so that sending them costs little. */
import { setTimeout as pause } from 'node:timers/promises';
import { PipelinedHttp } from '../peers/wires/pipelined-http.js';
import type { Endpoint } from '../peers/wires/wire.js';

export const API_KEY = 'key-of-the-overload-benchmark';
const CHANNELS = 1_000;
const OFFER_INTERVAL_MS = 5;

export interface RequestShape {
  readonly messages: number;
  readonly bytes: number;
}

type Sender = (onDone: () => void) => void;

function requestsOf({ messages, bytes }: RequestShape): Buffer[] {
  const data = 'x'.repeat(bytes);
  return Array.from({ length: Math.ceil(CHANNELS / messages) }, (_, n) => {
    const items = Array.from({ length: messages }, (_, i) => ({ channel: `room:${n * messages + i}`, data }));
    const body = JSON.stringify({ messages: items });
    const headers = `Host: 127.0.0.1\r\nAuthorization: Bearer ${API_KEY}\r\nContent-Length: ${body.length}`;
    return Buffer.from(`POST /v1/publish HTTP/1.1\r\n${headers}\r\n\r\n${body}`);
  });
}

export class Senders {
  /** Messages so far. `failed`: any other error than `overloaded`. */
  readonly counts = { sent: 0, stored: 0, overloaded: 0, failed: 0 };
  readonly failures = new Set<string>();
  readonly #endpoints: readonly Endpoint[];
  readonly #messages: number;
  readonly #requests: readonly Buffer[];

  constructor(endpoints: readonly Endpoint[], shape: RequestShape) {
    this.#endpoints = endpoints;
    this.#messages = shape.messages;
    this.#requests = requestsOf(shape);
  }

  /** Each connection sends its next request when it has an answer. Resolves with the time that each took. */
  async keepBusy(connections: number, seconds: number): Promise<number[]> {
    const endAt = performance.now() + seconds * 1e3;
    const timesMs: number[] = [];
    const repeat = async (send: Sender): Promise<void> => {
      for (let sentAt = performance.now(); sentAt < endAt; sentAt = performance.now()) {
        await new Promise<void>(send);
        timesMs.push(performance.now() - sentAt);
      }
    };
    await Promise.all(this.#pool(connections).map(repeat));
    return timesMs;
  }

  /** Offers messages at a fixed rate, whatever the answers. A request is left out if all connections wait for an answer. */
  async offer(perSecond: number, connections: number, seconds: number): Promise<void> {
    const idle = this.#pool(connections);
    const beganAt = performance.now();
    for (let offered = 0, ms = 0; ms < seconds * 1e3; ms = performance.now() - beganAt) {
      for (; offered < (perSecond * ms) / 1e3; offered += this.#messages) {
        const send = idle.pop();
        send?.(() => idle.push(send));
      }
      await pause(OFFER_INTERVAL_MS);
    }
  }

  #pool(connections: number): Sender[] {
    return Array.from({ length: connections }, (_, i) => {
      const http = new PipelinedHttp<() => void>(
        this.#endpoints[i % this.#endpoints.length]!,
        (onDone, _status, body) => {
          this.#count(body);
          onDone();
        },
        (why) => this.#fail(why, this.#messages),
      );
      return (onDone) => {
        http.write(this.#requests[(this.counts.sent / this.#messages) % this.#requests.length]!, [onDone]);
        this.counts.sent += this.#messages;
      };
    });
  }

  #count(body: string): void {
    const answer = body.includes('"error"') ? JSON.parse(body) : {};
    for (const { error } of answer.results ?? Array(this.#messages).fill(answer)) {
      if (error === undefined) this.counts.stored++;
      else if (error.code === 'overloaded') this.counts.overloaded++;
      else this.#fail(error.code, 1);
    }
  }

  #fail(why: string, messages: number): void {
    this.counts.failed += messages;
    this.failures.add(why);
  }
}
