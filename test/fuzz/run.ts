/**
 * Runs the fuzzer in one process with the node that it tests. In each turn of the event loop, one entry point gets inputs, and
 * the turn is timed. Unexpected errors of the node are collected with their stacks.
 */
import { existsSync, readFileSync } from 'node:fs';
import { text } from 'node:stream/consumers';
import { setImmediate as nextTurn } from 'node:timers/promises';
import { getHeapSnapshot } from 'node:v8';
import { SignJWT } from 'jose';
import { Packr } from 'msgpackr';
import { createNode } from '../../lib/node/create-node.js';
import type { Node } from '../../lib/node/node.js';
import { HostileMember } from '../core/hostile-frames.js';
import { SeededRandom } from '../sim/world-random.js';
import { centrifugoProtocol } from './centrifugo-commands.js';
import { DiskTarget } from './disk-target.js';
import { HttpTarget } from './http-target.js';
import { PeerTarget } from './peer-target.js';
import type { FuzzTarget } from './target.js';
import { HALOD_PROTOCOL, WebSocketFuzzTarget } from './websocket-target.js';

/** Each target's share of all inputs, by its name. */
const SHARES: Readonly<Record<string, number>> = {
  'client frames': 0.55,
  "frames of Centrifugo's clients": 0.25,
  requests: 0.1,
  'frames of members': 0.05,
  'records on disk': 0.05,
};

/** A longer turn of the event loop counts as a stall, because all other clients wait that long. */
export const STALL_MS = 100;
/** Time until all closed connections are deleted, before memory is measured. */
const SETTLE_MS = 6_000;
/** After this many inputs, or half of a shorter run, caches are full. The memory in use then is the baseline. */
const WARM_UP_INPUTS = 500_000;
/** The inputs after the warm-up come in these parts. Memory is measured after each, because a leak grows with the inputs. */
const PARTS = [1 / 4, 1 / 4, 1 / 2];

const API_KEY = 'an api key that is long enough for all';
const TOKEN_SECRET = 'a token secret that is long enough for all';

export interface FuzzOptions {
  readonly inputs: number;
  readonly seed: number;
  /** Called now and then with the number of inputs so far. */
  readonly progress?: (done: number) => void;
  /** Measures memory after the warm-up and after each of the `PARTS`, and waits each time until it has settled. */
  readonly measuresMemory?: boolean;
}

/** The part of V8's format that is used here: `nodes` has the fields of all objects, one after the other. */
interface HeapSnapshot {
  readonly snapshot: {
    readonly meta: { readonly node_fields: readonly string[]; readonly node_types: readonly (readonly string[])[] };
  };
  readonly nodes: readonly number[];
}

export interface FuzzReport {
  /** The number of inputs for each entry point. */
  readonly counts: ReadonlyMap<string, number>;
  /** Unforeseen errors with their stacks, and how often each occurred. Each time, it closed a connection. */
  readonly unexpected: ReadonlyMap<string, number>;
  /** The same for errors that stop a node unless the fuzzer catches them. */
  readonly stops: ReadonlyMap<string, number>;
  readonly longestTurnMs: number;
  readonly longestTurnTarget: string;
  /** Turns that took more than `STALL_MS` of processor time. */
  readonly stalls: number;
  /** Turns that took more than `STALL_MS` by the clock, most of them because other processes had the processor. */
  readonly stallsByClock: number;
  /**
   * Bytes in use without any connection and without compiled code, after a full garbage collection: first the baseline, then
   * after each of the `PARTS`. All zeros without `measuresMemory`.
   */
  readonly memory: readonly number[];
}

export async function fuzz(options: FuzzOptions): Promise<FuzzReport> {
  const { inputs, seed, measuresMemory = false } = options;
  const node = await createNode({
    port: 0,
    apiKey: API_KEY,
    tokenSecret: TOKEN_SECRET,
    centrifugo: true,
    moveRate: 100_000,
    historyMemory: 16 * 1024 * 1024,
    historyAgeMs: 1_000,
    // limits would delay the fuzzer
    ...{ userConnections: 0, userConnectRate: 0, userMessageRate: 0, userByteRate: 0 },
  });
  const run = new Run(node, options);
  process.on('uncaughtException', run.recordStop);
  process.on('unhandledRejection', run.recordStop);
  const sign = (claims: object): Promise<string> =>
    new SignJWT({ sub: 'u1', ...claims })
      .setProtectedHeader({ alg: 'HS256' })
      .setExpirationTime('1d')
      .sign(new TextEncoder().encode(TOKEN_SECRET));
  const [token, channelToken] = [await sign({}), await sign({ channel: 'room:1' })];
  /** Sends `count` inputs and returns the memory then in use. Each part of the run has random streams of its own. */
  const runPart = async (count: number, firstStream: number): Promise<number> => {
    const random = (stream: number): SeededRandom => new SeededRandom(seed, firstStream + stream);
    await run.drive(count, [
      new WebSocketFuzzTarget(node, random(1), API_KEY, token, HALOD_PROTOCOL),
      new WebSocketFuzzTarget(node, random(5), API_KEY, token, centrifugoProtocol([token, channelToken])),
      new HttpTarget(node, random(2), API_KEY, token),
      new PeerTarget(new HostileMember(seed + firstStream), run.recordStop),
      new DiskTarget(random(4)),
    ]);
    return measuresMemory ? bytesInUse() : 0;
  };
  const warmUp = Math.min(WARM_UP_INPUTS, inputs / 2);
  const memory = [await runPart(warmUp, 0)];
  for (const share of measuresMemory ? PARTS : [1]) {
    memory.push(await runPart((inputs - warmUp) * share, 10 * memory.length));
  }
  await node.close({ drain: false });
  process.off('uncaughtException', run.recordStop);
  process.off('unhandledRejection', run.recordStop);
  return { ...run.report, memory };
}

class Run {
  readonly #progress: (done: number) => void;
  readonly #counts = new Map<string, number>();
  readonly #unexpected = new Map<string, number>();
  readonly #stops = new Map<string, number>();
  #turns = 0;
  #longestMs = 0;
  #longestTarget = '';
  #stalls = 0;
  #stallsByClock = 0;

  constructor(node: Node, { progress = () => undefined }: FuzzOptions) {
    this.#progress = progress;
    node.on('warning', (text) => {
      if (text.startsWith('internal error')) count(this.#unexpected, text);
    });
    node.on('failed', this.recordStop);
  }

  readonly recordStop = (error: unknown): void => {
    count(this.#stops, error instanceof Error ? (error.stack ?? error.message) : String(error));
  };

  get report(): Omit<FuzzReport, 'memory'> {
    return {
      counts: this.#counts,
      unexpected: this.#unexpected,
      stops: this.#stops,
      longestTurnMs: this.#longestMs,
      longestTurnTarget: this.#longestTarget,
      stalls: this.#stalls,
      stallsByClock: this.#stallsByClock,
    };
  }

  /** Divides this many inputs among the targets by their shares. */
  async drive(inputs: number, targets: readonly FuzzTarget[]): Promise<void> {
    const remaining = new Map(targets.map((target) => [target, inputs * SHARES[target.name]!]));
    while (remaining.size > 0) {
      for (const [target, left] of remaining) {
        const sent = await this.#turn(target);
        if (left > sent) remaining.set(target, left - sent);
        else remaining.delete(target);
      }
    }
    for (const target of targets) target.close();
  }

  /**
   * Gives the target one turn of the event loop, and returns the number of inputs. The turn counts with its processor time or
   * its time by the clock, whichever is shorter, so that neither other processes nor other threads lengthen it.
   */
  async #turn(target: FuzzTarget): Promise<number> {
    target.prepare();
    const [startedAt, processorMsBefore] = [performance.now(), processorMs()];
    let sent = 1;
    try {
      sent = target.send();
    } catch (error) {
      this.recordStop(error);
    }
    await nextTurn();
    const clockMs = performance.now() - startedAt;
    const ms = Math.min(clockMs, processorMs() - processorMsBefore);
    if (clockMs > STALL_MS) this.#stallsByClock++;
    if (ms > STALL_MS) this.#stalls++;
    if (ms > this.#longestMs) {
      this.#longestMs = ms;
      this.#longestTarget = target.name;
    }
    count(this.#counts, target.name, sent);
    if (++this.#turns % 20_000 === 0) this.#progress([...this.#counts.values()].reduce((a, b) => a + b, 0));
    return sent;
  }
}

function count(counts: Map<string, number>, what: string, times = 1): void {
  counts.set(what, (counts.get(what) ?? 0) + times);
}

/** Begins with the processor time of the thread that reads it, in nanoseconds. */
const THREAD_TIME_FILE = '/proc/thread-self/schedstat';
const hasThreadTime = existsSync(THREAD_TIME_FILE);

/** Processor time of this thread, or of the whole process (with V8's compiler and garbage collector) if that is not known. */
function processorMs(): number {
  if (hasThreadTime) return Number.parseInt(readFileSync(THREAD_TIME_FILE, 'latin1'), 10) / 1e6;
  const { user, system } = process.cpuUsage();
  return (user + system) / 1_000;
}

/** Without compiled code, because V8 goes on optimising functions for millions of inputs. */
async function bytesInUse(): Promise<number> {
  // all instances share one buffer, which grew with their frames, so replace it with a small one
  new Packr().useBuffer(Buffer.alloc(8_192));
  await new Promise((resolve) => setTimeout(resolve, SETTLE_MS));
  // several times, because callbacks that run after a collection may release more
  for (let i = 0; i < 4; i++) {
    globalThis.gc?.();
    await nextTurn();
  }
  const { heapUsed, external } = process.memoryUsage();
  return heapUsed + external - (await compiledCodeBytes());
}

/** Bytes of compiled code and of V8's lists of what depends on it, from a heap snapshot. V8's statistics omit some of them. */
async function compiledCodeBytes(): Promise<number> {
  const { snapshot, nodes } = JSON.parse(await text(getHeapSnapshot())) as HeapSnapshot;
  const { node_fields: fields, node_types: types } = snapshot.meta;
  const [type, size] = [fields.indexOf('type'), fields.indexOf('self_size')];
  let bytes = 0;
  for (let i = 0; i < nodes.length; i += fields.length) {
    if (['code', 'hidden'].includes(types[type]![nodes[i + type]!]!)) bytes += nodes[i + size]!;
  }
  return bytes;
}
