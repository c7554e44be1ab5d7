/** Saves a source's position in Redis, in a hash next to the stream that has a field for each cluster and source. */
import type { PositionStore } from '../../config/source.js';
import type { QueueSettings } from '../connection.js';
import { riskWithoutPosition } from '../start.js';
import type { RedisConnection } from './redis-connection.js';

/** The user may not use the key, the server is a replica, or the key is on another node of a Redis Cluster. */
const REFUSED = /^(NOPERM|READONLY|MOVED)/;
const HASH_TAG = /^[^{]*\{[^}]+\}/;

export class StreamStore implements PositionStore {
  readonly #connection: RedisConnection;
  readonly #stream: string;
  readonly #key: string;
  readonly #settings: QueueSettings;
  #caveat: string | undefined;

  constructor(connection: RedisConnection, stream: string, settings: QueueSettings) {
    this.#connection = connection;
    this.#stream = stream;
    // the hash tag puts the key into the stream's slot of a Redis Cluster
    this.#key = `halod:positions:${HASH_TAG.test(stream) ? stream : `{${stream}}`}`;
    this.#settings = settings;
  }

  get caveat(): string | undefined {
    return this.#caveat;
  }

  /** Undefined if there is no position, or it may not be read. */
  async load(): Promise<unknown> {
    const text = await this.#send('HGET');
    return typeof text === 'string' ? JSON.parse(text) : undefined;
  }

  async save(position: unknown): Promise<boolean> {
    // the cluster's position is of another stream if the option has changed
    if ((position as { stream?: string }).stream !== this.#stream) return true;
    const text = JSON.stringify(position);
    if ((await this.#send('HGET')) !== text && this.#caveat === undefined) await this.#send('HSET', text);
    return this.#caveat === undefined;
  }

  async #send(command: string, ...values: string[]): Promise<unknown> {
    const { cluster, source } = this.#settings;
    this.#caveat = undefined;
    try {
      return await this.#connection.send([command, this.#key, `${cluster}/${source}`, ...values]);
    } catch (error) {
      if (!REFUSED.test((error as Error).message)) throw error;
      this.#caveat = `cannot save the position, so ${riskWithoutPosition(this.#settings)}; use the primary, and allow HGET and HSET on the key ${this.#key}`;
      return undefined;
    }
  }
}
