/** The load of keys, edits and deletions during an upgrade: clients of each release write boards, and all of them read each. */
import { isDeepStrictEqual } from 'node:util';
import type { ExecutionContext } from 'ava';
import { until } from '../../bench/torture/harness/cluster.js';
import type * as currentLibrary from '../../lib/client/index.js';
import { call } from '../node/running.js';
import { PATIENCE_MS } from '../process/started.js';
import { readChannel, readState } from './stored.js';

type Library = typeof currentLibrary;

const BOARDS_PER_LIBRARY = 3;
const KEYS = 7;

/** The values of a channel's keys, and its messages without a key by id. */
interface Content {
  readonly state: Record<string, unknown>;
  readonly notes: Record<string, unknown>;
}

interface Board extends Content {
  readonly channel: string;
  /** What each reader has made of its events. */
  readonly views: (() => Content)[];
}

function view(client: currentLibrary.Client, channel: string): () => Content {
  const notes: Content['notes'] = {};
  const subscription = client.subscribe(channel, { state: true, last: 1000 });
  subscription.on('message', ({ id, key, data }) => {
    if (key === undefined) notes[id] = id in notes ? 'repeated' : data;
  });
  subscription.on('edited', ({ id, data }) => {
    notes[id] = data;
  });
  subscription.on('deleted', ({ id }) => delete notes[id!]);
  subscription.on('gap', ({ reason }) => {
    notes['gap'] = reason;
  });
  return () => ({ state: Object.fromEntries(subscription.state), notes });
}

export class Boards {
  readonly #t: ExecutionContext;
  readonly #boards: Board[] = [];
  readonly #writing: Promise<unknown>[] = [];
  readonly #urls: readonly string[];
  #isStopped = false;

  constructor(t: ExecutionContext, libraries: readonly Library[], urls: string[]) {
    this.#t = t;
    this.#urls = urls;
    const readers = libraries.map(({ connect }, i) => connect(urls, { user: `board-reader-${i}` }));
    const writers = libraries.map(({ publisher }) => publisher(urls));
    t.teardown(() => Promise.all([this.stop(), ...[...readers, ...writers].map((client) => client.close())]));
    for (let i = 0; i < BOARDS_PER_LIBRARY * writers.length; i++) {
      const channel = `board-${i}`;
      const views = readers.map((reader) => view(reader, channel));
      const board = { channel, state: {}, notes: {}, views };
      this.#boards.push(board);
      this.#writing.push(
        this.#write(board, writers[i % writers.length]!).catch((error) => t.fail(`${channel}: ${error}`)),
      );
    }
  }

  async #write({ channel, state, notes }: Board, writer: currentLibrary.Publisher): Promise<void> {
    for (let round = 0; !this.#isStopped; round++) {
      const [id, key] = [`note-${round}`, `key-${round % KEYS}`];
      const isRemoved = round % 3 === 2;
      await writer.publish(channel, 'first', { id });
      await writer.publish(channel, round, { replaces: id });
      await writer.publish(channel, isRemoved ? null : round, { key });
      if (isRemoved) {
        await this.#delete(channel, id, round);
        delete state[key];
      } else {
        state[key] = notes[id] = round;
      }
      // this sets the rate of the load
      await new Promise((resolve) => setTimeout(resolve, 100));
    }
  }

  /** Tries one node after the other, as an app does. */
  #delete(channel: string, id: string, turn: number): Promise<boolean> {
    return until(`${id} is deleted`, PATIENCE_MS, async () => {
      const url = this.#urls[turn++ % this.#urls.length]!;
      const reply = await call({ url }, `/v1/history/${channel}/${id}`, { method: 'DELETE' }).catch(() => undefined);
      return reply?.status === 200;
    });
  }

  async stop(): Promise<void> {
    this.#isStopped = true;
    await Promise.all(this.#writing);
  }

  /** Every reader and every node has what the writers had acknowledged. */
  async assertKept(urls: readonly string[]): Promise<void> {
    for (const { channel, state, notes, views } of this.#boards) {
      this.#t.true(Object.keys(notes).length > KEYS, channel);
      await until(
        `the readers of ${channel} agree with its writer`,
        PATIENCE_MS,
        () => views.every((read) => isDeepStrictEqual(read(), { state, notes })),
        () => JSON.stringify([{ state, notes }, ...views.map((read) => read())]),
      );
      for (const url of urls) {
        this.#t.deepEqual(await readState({ url }, channel), { state, base64: [] }, channel);
        const listed = (await readChannel({ url }, channel)).messages.filter(({ key }) => key === undefined);
        this.#t.deepEqual(
          listed.map(({ id, data }) => [id, data]),
          Object.entries(notes),
          channel,
        );
      }
    }
  }
}
