/** Clients that set keys and edit messages, and keep their own picture of both as docs/protocol.md tells a client to. */
import type { ClientCore } from '../../../lib/client/core/core.js';
import type { Core } from '../../../lib/core/core.js';
import type { Random } from '../../../lib/core/runtime/random.js';
import { wireMessageOf } from '../../../lib/wire/client/codec-json.js';
import type { PublishItem, ServerMessageOf, WireMessage } from '../../../lib/wire/messages.js';
import { REFUSALS, type SeenState, SHARED, type StateWrite } from '../checkers/state.js';

/** The other checkers know nothing of these channels. */
export const KEYED_PREFIX = 'keyed:';
/** Each name ends with the number of messages that the channel keeps. */
export const STATE_CHANNELS = [0, 3, 1_000].map((history) => KEYED_PREFIX + history);
export const EDITED_CHANNEL = `${KEYED_PREFIX}notes`;

type Values = Map<string, Pick<WireMessage, 'data' | 'version'>>;

export class KeyUser {
  readonly #name: string;
  readonly #writes: StateWrite[];
  readonly #random: Random;
  readonly #values = new Map<string, Values>();
  /** Channels whose state is being read, each with what has arrived since. */
  readonly #loading = new Map<string, Values>();
  readonly #toLoad = new Set<string>();
  /** The ids of this user's messages. */
  readonly #notes: string[] = [];
  #count = 0;

  constructor(name: string, writes: StateWrite[], random: Random) {
    this.#name = name;
    this.#writes = writes;
    this.#random = random;
  }

  get view(): SeenState {
    return viewOf(this.#values);
  }

  write(core: ClientCore, now: number): void {
    const below = (count: number): number => Math.floor(this.#random.next() * count);
    const value = `${this.#name}/${++this.#count}`;
    if (below(4) === 0) return this.#edit(core, value, below(this.#notes.length + 1), now);
    const channel = STATE_CHANNELS[below(STATE_CHANNELS.length)]!;
    const key = [`${SHARED}${below(2)}`, `${this.#name} ${below(2)}`, `${this.#name} ${below(12)}`][below(3)]!;
    this.#publish(core, { channel, key }, key, below(4) === 0 ? null : value, now);
  }

  #edit(core: ClientCore, value: string, index: number, now: number): void {
    const replaces = this.#notes[index];
    if (replaces !== undefined) return this.#publish(core, { channel: EDITED_CHANNEL, replaces }, replaces, value, now);
    this.#publish(core, { channel: EDITED_CHANNEL, id: value }, value, value, now, () => this.#notes.push(value));
  }

  #publish(
    core: ClientCore,
    item: Omit<PublishItem, 'data'>,
    name: string,
    value: string | null,
    now: number,
    onStored?: () => void,
  ): void {
    const write: StateWrite = { subject: `${item.channel} ${name}`, value, outcome: 'unknown' };
    this.#writes.push(write);
    core.publish(
      { ...item, data: JSON.stringify(value) },
      (outcome) => {
        if (!('error' in outcome)) {
          write.outcome = 'stored';
          onStored?.();
        } else if (REFUSALS.includes(outcome.error.code)) write.outcome = 'refused';
      },
      now,
    );
  }

  onMessage(channel: string, message: WireMessage): void {
    const values = this.#values.get(channel) ?? new Map();
    this.#values.set(channel, values);
    apply(values, message);
    const meanwhile = this.#loading.get(channel);
    if (meanwhile !== undefined) apply(meanwhile, message);
  }

  onSubscribed(channel: string): void {
    // a query is lost if the application stops
    if (this.#loading.delete(channel) || !this.#values.has(channel)) this.onGap(channel);
  }

  onGap(channel: string): void {
    if (!this.#values.has(channel)) this.#values.set(channel, new Map());
    if (channel !== EDITED_CHANNEL) this.#toLoad.add(channel);
  }

  /** Call it at the end of each turn. The states here fit into one page. */
  load(core: ClientCore, now: number): void {
    for (const channel of [...this.#toLoad].filter((name) => !this.#loading.has(name))) {
      this.#toLoad.delete(channel);
      const loaded: Values = new Map();
      this.#loading.set(channel, loaded);
      const done = (answer: object): void => {
        if (this.#loading.get(channel) !== loaded) return;
        this.#loading.delete(channel);
        if (!('messages' in answer)) return void this.#toLoad.add(channel);
        for (const message of (answer as ServerMessageOf<'history'>).messages) apply(loaded, message);
        this.#values.set(channel, loaded);
      };
      core.query({ type: 'history', channel, after: 'state' }, done, now);
    }
  }
}

function apply(values: Values, { key, replaces, id, data, version = '' }: WireMessage): void {
  const name = key ?? replaces ?? id;
  if (version >= (values.get(name)?.version ?? '')) values.set(name, { data, version });
}

function viewOf(channels: ReadonlyMap<string, Values>): SeenState {
  const all = [...channels].flatMap(([channel, values]) =>
    [...values].map(([name, { data }]) => [`${channel} ${name}`, data]),
  );
  return new Map(all.filter(([, data]) => data !== null) as [string, string][]);
}

/** What the owners of the channels have. */
export function ownersView(cores: readonly Core[]): SeenState {
  const channels = new Map<string, Values>();
  for (const channel of [...STATE_CHANNELS, EDITED_CHANNEL]) {
    const values: Values = new Map();
    channels.set(channel, values);
    const owner = cores.find(({ channels }) => channels.isReadable(channel));
    const answer: Parameters<Core['history']>[3] = (result) => {
      for (const entry of result.ok ? result.value.entries : []) apply(values, wireMessageOf(entry));
    };
    owner?.history(channel, channel === EDITED_CHANNEL ? '' : 'state', 1_000, answer, 0);
  }
  return viewOf(channels);
}
