/** Starts real nodes on free ports of the loopback interface, and provides simple clients for them. */

import type { ExecutionContext } from 'ava';
import { type RawData, WebSocket } from 'ws';
import { freePort } from '../../bench/harness/servers.js';
import { TIMEOUTS } from '../../lib/base/timeouts.js';
import { type CreateNodeOptions, createNode } from '../../lib/node/create-node.js';
import type { Node } from '../../lib/node/node.js';
import type { ServerMessage } from '../../lib/wire/messages.js';

/**
 * Maximum wait for something that should happen immediately. It is long, because many tests run at the same time, but
 * shorter than a long poll or a default lease, so that tests notice if something waits for the end of those.
 */
const TIMEOUT_MS = 20_000;
/** Maximum wait for a warning that a node gives only once a problem has lasted. */
export const LASTING_TIMEOUT_MS = TIMEOUTS.lastingMs + 2 * TIMEOUT_MS;
/** A longer pause between two checks was a stall of this process, and counts only this much towards a timeout. */
const COUNTED_PAUSE_MS_MAX = 100;

export async function startNode(t: ExecutionContext, options: CreateNodeOptions = {}): Promise<Node> {
  const node = await createNode({ port: 0, ...options });
  t.teardown(() => node.close({ drain: false }));
  return node;
}

/** Starts a cluster, and resolves once it has settled. */
export async function startCluster(
  t: ExecutionContext,
  count: number,
  options: CreateNodeOptions = {},
): Promise<Node[]> {
  const nodes = [await startNode(t, options)];
  while (nodes.length < count) nodes.push(await startNode(t, { ...options, seeds: [nodes[0]!.url] }));
  await untilSettled(nodes);
  return nodes;
}

/** Like `startCluster`, but the nodes start at once. So none is a newcomer, which would hold a copy of every slot. */
export async function startTogether(t: ExecutionContext, count: number, options: CreateNodeOptions): Promise<Node[]> {
  const firstPort = await freePort(count);
  const ports = Array.from({ length: count }, (_, i) => firstPort + i);
  const seeds = ports.map((port) => `127.0.0.1:${port}`);
  const nodes = await Promise.all(ports.map((port) => startNode(t, { ...options, port, seeds, insecure: true })));
  await untilSettled(nodes);
  return nodes;
}

/** Resolves once these nodes see each other as alive, have the same table, and serve all slots. */
export function untilSettled(nodes: readonly Node[]): Promise<void> {
  const count = nodes.length;
  return until(() => {
    const seen = nodes.map((node) => node.core.cluster());
    const complete = seen.every((each) => each.nodes.filter((other) => other.state === 'alive').length === count);
    // until a new owner serves its slots, subscriptions wait, and so miss messages that are not kept
    const served = nodes.reduce((sum, { core }) => sum + core.channels.copies.servedSlots().length, 0);
    return complete && new Set(seen.map((each) => each.iteration)).size === 1 && served === seen[0]!.slots;
  }, 'the cluster to settle');
}

/** Resolves when the condition is true. `what` names it in the error. @throws Error if that takes too long */
export async function until(isTrue: () => boolean, what = 'a condition', timeoutMs = TIMEOUT_MS): Promise<void> {
  let [waitedMs, checkedAt] = [0, performance.now()];
  while (!isTrue()) {
    const now = performance.now();
    waitedMs += Math.min(now - checkedAt, COUNTED_PAUSE_MS_MAX);
    checkedAt = now;
    if (waitedMs > timeoutMs) throw new Error(`waited ${timeoutMs} ms in vain for ${what}`);
    await new Promise((resolve) => setTimeout(resolve, 5));
  }
}

/** Settles as `promise` does. `what` names it in the error. @throws Error if that takes too long */
export async function within<T>(promise: Promise<T>, what: string, timeoutMs = TIMEOUT_MS): Promise<T> {
  let timer: NodeJS.Timeout | undefined;
  const late = new Promise<never>((_, reject) => {
    timer = setTimeout(() => reject(new Error(`waited ${timeoutMs} ms in vain for ${what}`)), timeoutMs);
  });
  try {
    return await Promise.race([promise, late]);
  } finally {
    clearTimeout(timer);
  }
}

export interface Reply {
  readonly status: number;
  readonly headers: Headers;
  // biome-ignore lint/suspicious/noExplicitAny: tests look into answers of every shape
  readonly body: any;
}

export async function call(node: { readonly url: string }, path: string, init: RequestInit = {}): Promise<Reply> {
  const response = await fetch(node.url + path, { redirect: 'manual', ...init });
  const text = await response.text();
  const isJson = response.headers.get('content-type')?.startsWith('application/json') ?? false;
  return { status: response.status, headers: response.headers, body: isJson ? JSON.parse(text) : text };
}

export function post(
  node: { readonly url: string },
  path: string,
  body: unknown,
  headers: Record<string, string> = {},
): Promise<Reply> {
  const text = typeof body === 'string' ? body : JSON.stringify(body);
  return call(node, path, { method: 'POST', body: text, headers: { 'content-type': 'application/json', ...headers } });
}

/** Close codes of RFC 6455 that the library ws sends by itself. */
export const WS_CLOSE = { invalidText: 1007, tooBig: 1009 } as const;

/** A WebSocket that stores received messages and lets a test wait for more. */
export class TestSocket {
  readonly ws: WebSocket;
  readonly received: ServerMessage[] = [];
  readonly frames: { readonly data: Buffer; readonly isBinary: boolean }[] = [];
  closed: { readonly code: number; readonly reason: string } | undefined;
  failure: string | undefined;
  /** A socket may open and close between two looks at its state. */
  #hasOpened = false;
  readonly #decode: (data: Buffer) => ServerMessage | ServerMessage[];

  constructor(
    t: ExecutionContext,
    url: string,
    protocols: string[] = [],
    options: { headers?: Record<string, string>; decode?: (data: Buffer) => ServerMessage | ServerMessage[] } = {},
  ) {
    this.#decode = options.decode ?? ((data) => JSON.parse(data.toString()));
    this.ws = new WebSocket(url.replace(/^http/, 'ws'), protocols, { headers: options.headers ?? {} });
    this.ws.on('open', () => {
      this.#hasOpened = true;
    });
    this.ws.on('message', (data: RawData, isBinary: boolean) => {
      this.frames.push({ data: data as Buffer, isBinary });
      this.received.push(...[this.#decode(data as Buffer)].flat());
    });
    this.ws.on('close', (code, reason) => {
      this.closed = { code, reason: reason.toString() };
    });
    this.ws.on('error', (error) => {
      this.failure = error.message;
    });
    t.teardown(() => this.ws.terminate());
  }

  async opened(): Promise<this> {
    await until(() => this.#hasOpened || this.failure !== undefined, 'the WebSocket to open');
    if (this.failure !== undefined) throw new Error(this.failure);
    return this;
  }

  send(message: unknown): void {
    this.ws.send(typeof message === 'string' ? message : JSON.stringify(message));
  }

  /** All messages of this type that have arrived. */
  of<T extends ServerMessage['type']>(type: T): Extract<ServerMessage, { type: T }>[] {
    return this.received.filter((m): m is Extract<ServerMessage, { type: T }> => m.type === type);
  }

  /** Resolves with message number `count` of this type, which may already have arrived. */
  async waitFor<T extends ServerMessage['type']>(type: T, count = 1): Promise<Extract<ServerMessage, { type: T }>> {
    await until(() => this.of(type).length >= count, `${type} number ${count}`);
    return this.of(type)[count - 1]!;
  }

  async waitForClose(): Promise<{ readonly code: number; readonly reason: string }> {
    await until(() => this.closed !== undefined, 'the WebSocket to close');
    return this.closed!;
  }
}

export interface ParsedEvent {
  readonly event: string;
  readonly id: string;
  // biome-ignore lint/suspicious/noExplicitAny: tests look into data of every shape
  readonly data: any;
}

/** A streaming response. `blocks` has the text of each server-sent event, or each line of NDJSON. */
export class TestStream {
  readonly response: Response;
  readonly blocks: string[] = [];
  ended = false;
  readonly #abort: AbortController;

  private constructor(response: Response, abort: AbortController) {
    this.response = response;
    this.#abort = abort;
  }

  static async open(t: ExecutionContext, url: string, headers: Record<string, string> = {}): Promise<TestStream> {
    const abort = new AbortController();
    t.teardown(() => abort.abort());
    const response = await fetch(url, { headers, signal: abort.signal });
    const stream = new TestStream(response, abort);
    void stream.#read(headers['accept'] === 'application/x-ndjson' ? '\n' : '\n\n');
    return stream;
  }

  get events(): ParsedEvent[] {
    return this.blocks.filter((block) => /^data:/m.test(block)).map(parseEvent);
  }

  get messages(): ParsedEvent[] {
    return this.events.filter((each) => each.event === 'message');
  }

  get lines(): Record<string, unknown>[] {
    return this.blocks.filter((line) => line !== '').map((line) => JSON.parse(line));
  }

  close(): void {
    this.#abort.abort();
  }

  async #read(separator: string): Promise<void> {
    let rest = '';
    try {
      for await (const chunk of this.response.body!.pipeThrough(new TextDecoderStream())) {
        const parts = (rest + chunk).split(separator);
        rest = parts.pop()!;
        this.blocks.push(...parts);
      }
    } catch {
      // the test or the node has closed the connection
    }
    this.ended = true;
  }
}

function parseEvent(block: string): ParsedEvent {
  const field = (name: string): string | undefined => new RegExp(`^${name}: (.*)$`, 'm').exec(block)?.[1];
  return { event: field('event') ?? 'message', id: field('id') ?? '', data: JSON.parse(field('data')!) };
}
