/**
 * Publishes messages, and stores the few values that say whether a stream exists. Each value has a channel with one message for
 * each change, and reading the value applies all changes in order. This order is the same everywhere, so instances can
 * increment a value concurrently.
 */
import { setTimeout as delay } from 'node:timers/promises';
import type { HalodError, History, Node } from '../../index.js';
import { privateName } from '../private-name.js';
import { ValueChannel } from '../value-channel.js';
import { ChunkSender, sendTexts } from './chunk-sender.js';

/** The Redis commands that `resumable-stream` calls on its publisher. */
export interface StreamPublisher {
  /** Exists because the package calls it. The node needs no connection. */
  connect(): Promise<unknown>;
  /** Sends a message to the subscribers of the channel. */
  publish(channel: string, message: string): Promise<unknown>;
  /** Sets the value of a key. */
  set(key: string, value: string, options?: { EX?: number }): Promise<unknown>;
  /** Returns the value of a key, or `null` if it has none. */
  get(key: string): Promise<string | null>;
  /** Adds one to the value of a key, and returns the result. */
  incr(key: string): Promise<number>;
}

/** The types are unknown, because other programs may write to the channel. Fields of a wrong type are ignored. */
interface Change {
  readonly set?: unknown;
  /** Time until the value expires. */
  readonly seconds?: unknown;
  readonly add?: unknown;
}

/** A value is computed from at most this many changes. A stream makes fewer. */
const CHANGES_MAX = 1_000;
const RETRY_FOR_MS = 30_000;
const RETRY_DELAY_MS = 100;
/** The package has this in the name of each channel that carries a resumed stream. */
const CHUNK_CHANNEL = ':rs:chunk:';
/** The error message of Redis, which the package checks for. */
const NOT_A_NUMBER = 'ERR value is not an integer or out of range';

export class NodePublisher implements StreamPublisher {
  readonly #node: Node;
  /** Only for channels that have had a message just now. */
  readonly #senders = new Map<string, ChunkSender>();

  constructor(node: Node) {
    this.#node = node;
  }

  async connect(): Promise<void> {}

  publish(channel: string, message: string): Promise<void> {
    if (!channel.includes(CHUNK_CHANNEL)) return sendTexts(new ValueChannel(this.#node, channel), [message]);
    const sender =
      this.#senders.get(channel) ?? new ChunkSender(this.#node, channel, () => this.#senders.delete(channel));
    this.#senders.set(channel, sender);
    return sender.send(message);
  }

  async set(key: string, value: string, { EX: seconds }: { EX?: number } = {}): Promise<'OK'> {
    await this.#change(key, { set: value, ...(seconds === undefined ? {} : { seconds }) });
    return 'OK';
  }

  get(key: string): Promise<string | null> {
    return this.#valueAt(key);
  }

  async incr(key: string): Promise<number> {
    // throws for a finished stream, whose value is not a number; without this early check, repeated calls would fill its history
    numberOf(await this.#valueAt(key));
    const changeId = await this.#change(key, { add: 1 });
    return numberOf(await this.#valueAt(key, changeId));
  }

  async #change(key: string, change: Change): Promise<string> {
    return (await this.#node.publish(privateName(key), change)).id;
  }

  /** Retries as `node.publish` does, because the package reads values in timers, where a rejection would end the process. */
  async #changesOf(key: string): Promise<History> {
    for (const giveUpAt = performance.now() + RETRY_FOR_MS; ; await delay(RETRY_DELAY_MS)) {
      try {
        return await this.#node.history(privateName(key), { limit: CHANGES_MAX });
      } catch (error) {
        if (!(error as HalodError).retry || this.#node.state === 'left' || performance.now() > giveUpAt) throw error;
      }
    }
  }

  /** The current value, or the value after the change with this id. */
  async #valueAt(key: string, changeId?: string): Promise<string | null> {
    const { messages } = await this.#changesOf(key);
    let value: string | null = null;
    let expiresAt: number | null = null;
    const dropIfExpired = (now: number): void => {
      if (expiresAt === null || now < expiresAt) return;
      value = null;
      expiresAt = null;
    };
    for (const { id, time, data } of messages) {
      const { set, seconds, add } = (data ?? {}) as Change;
      dropIfExpired(time);
      if (typeof set === 'string') {
        value = set;
        expiresAt = typeof seconds === 'number' ? time + seconds * 1_000 : null;
      } else if (typeof add === 'number' && isNumber(value)) value = String(Number(value) + add);
      if (id === changeId) return value;
    }
    dropIfExpired(Date.now());
    return value;
  }
}

/** As in Redis, a missing value counts as 0. */
function isNumber(value: string | null): boolean {
  return value === null || /^-?\d+$/.test(value);
}

function numberOf(value: string | null): number {
  if (!isNumber(value)) throw new Error(NOT_A_NUMBER);
  return Number(value);
}
