/**
 * This node's figures of channels. It counts its own readers of any channel, but messages, bytes and keys only of the
 * channels that it owns.
 */

import { SessionReader } from '../../../core/clients/session/session.js';
import type { Core } from '../../../core/core.js';
import { isOfSource } from '../../../core/delivery/grants.js';
import { COST } from '../../../core/runtime/slices.js';
import type { ChannelFigures, ChannelInfo } from '../../../wire/client/inspection.js';
import { STAMPS_PER_MS } from '../../../wire/entry/entry-bytes.js';
import { Ranking, type RankQuestion, type Scan } from './ranking.js';

export const READERS_NAMED_MAX = 100;
/** A slice reads the clock after each step, which takes as long as looking at a channel. So a step looks at this many. */
const CHANNELS_PER_STEP = 16;

type Stored = Omit<ChannelFigures, 'channel' | 'readers'>;
const NOTHING_STORED: Stored = { rate: 0, messages: 0, bytes: 0, keys: 0 };

export class LocalChannels {
  readonly #core: Core;
  readonly #time: number;

  constructor(core: Core) {
    this.#core = core;
    this.#time = core.clock.at(core.slices.now);
  }

  /** `first` lists the top channels, and `total` counts the matching channels that this node owns. */
  *rank(question: RankQuestion) {
    const { match, sort } = question;
    const { feeds } = this.#core;
    const ranking = new Ranking(question);
    // an empty channel of a user (`@…`) is only listed if the pattern asks for such channels
    const isListed = (name: string, stored: Stored): boolean =>
      stored.bytes + stored.rate > 0 || (feeds.hasReaders(name) && (match[0] === '@' || name[0] !== '@'));
    let total = 0;
    yield* this.#visitOwned((name, stored) => {
      if (!isListed(name, stored) || !ranking.matches(name)) return;
      total++;
      ranking.add(name, sort === 'readers' ? this.#readersOf(name).length : (stored[sort as keyof Stored] ?? 0));
    });
    // readers are the only figure that this node has of other nodes' channels
    for (const name of sort === 'readers' ? feeds.channels() : []) {
      const isCandidate = !this.#owns(name) && isListed(name, NOTHING_STORED) && ranking.matches(name);
      const readers = isCandidate ? this.#readersOf(name).length : 0;
      if (readers > 0) ranking.add(name, readers);
      yield COST.check + readers * COST.glance;
    }
    return { first: ranking.top(), total };
  }

  *figures(names: readonly string[]): Scan<ChannelFigures[]> {
    const all: ChannelFigures[] = [];
    for (const channel of names) {
      const readers = this.#readersOf(channel).length;
      all.push({ channel, readers, ...(this.#owns(channel) ? this.#stored(channel) : NOTHING_STORED) });
      yield COST.item + readers * COST.glance;
    }
    return all;
  }

  *describe(name: string): Scan<Omit<ChannelInfo, 'holders' | 'missing'>> {
    const [figures] = yield* this.figures([name]);
    const named = this.#readersOf(name).filter(({ session }) => session.user !== '');
    const users = named.slice(0, READERS_NAMED_MAX).map(({ session }) => session.user);
    if (!this.#owns(name)) return { ...figures!, users, lastPublished: null, retention: null };
    const { store } = this.#core.channels;
    const lastPublished = Math.floor((store.channel(name)?.lastStamp ?? 0) / STAMPS_PER_MS) || null;
    const retention = {
      ...store.limits.knownOf(name, store.channel(name)?.isStream),
      keys: store.keys.limitsOf(name).keys,
    };
    return { ...figures!, users, lastPublished, retention };
  }

  /** If `name` may be a typo: the busiest channel that could have been meant. */
  *similarTo(name: string) {
    const ranking = new Ranking({ match: '*', sort: 'rate', after: '', count: 1 });
    const typed = name.toLowerCase();
    yield* this.#visitOwned((other, { rate, messages }) => {
      if (rate + messages > 0 && other !== name && isTypo(typed, other.toLowerCase())) ranking.add(other, rate);
    });
    return ranking.top();
  }

  /** Visits each channel that this node owns, and that is stored, has readers on any node, or has had ephemeral messages. */
  *#visitOwned(visit: (name: string, stored: Stored) => void): Scan<void> {
    const { feeds, channels } = this.#core;
    const { store } = channels;
    let seen = 0;
    for (const channel of store.channels) {
      const { name } = channel;
      if (channels.owns(channel.slot.number) && !isOfSource(name)) visit(name, this.#stored(name, channel));
      if (++seen % CHANNELS_PER_STEP === 0) yield CHANNELS_PER_STEP * COST.check;
    }
    for (const names of [feeds.channels(), this.#ephemeralWithoutReaders()]) {
      for (const name of names) {
        if (this.#owns(name) && store.channel(name) === undefined && !isOfSource(name)) visit(name, this.#stored(name));
        if (++seen % CHANNELS_PER_STEP === 0) yield CHANNELS_PER_STEP * COST.check;
      }
    }
  }

  *#ephemeralWithoutReaders(): Iterable<string> {
    const { feeds } = this.#core;
    for (const name of feeds.ephemeralRates.channels()) if (!feeds.hasReaders(name)) yield name;
  }

  #owns(name: string): boolean {
    return this.#core.channels.owns(this.#core.placement.slotOf(name));
  }

  #stored(name: string, channel = this.#core.channels.store.channel(name)): Stored {
    const keys = this.#core.channels.store.keys.of(name);
    const rate = (channel?.rateAt(this.#time) ?? 0) + this.#core.feeds.ephemeralRates.rateOf(name, this.#time);
    return {
      rate: Math.round(rate * 100) / 100,
      messages: channel?.messages ?? 0,
      bytes: (channel?.bytes ?? 0) + (keys?.bytes ?? 0),
      keys: keys?.count ?? 0,
    };
  }

  #readersOf(name: string): SessionReader[] {
    const readers = this.#core.feeds.readersOf(name);
    return readers.filter((reader): reader is SessionReader => reader instanceof SessionReader && reader.isClient);
  }
}

/**
 * Whether the names differ only in up to two neighbouring characters. Different digits and different users are not
 * typos: `order:7` does not mean `order:8`, and `@tim` does not mean `@tom`.
 */
function isTypo(a: string, b: string): boolean {
  const shorter = Math.min(a.length, b.length);
  let [prefix, suffix] = [0, 0];
  while (prefix < shorter && a[prefix] === b[prefix]) prefix++;
  while (prefix + suffix < shorter && a[a.length - 1 - suffix] === b[b.length - 1 - suffix]) suffix++;
  const shared = prefix + suffix;
  const differing = Math.max(a.length, b.length) - shared;
  if (differing > 2 || shared < 3 || a[0] === '@') return false;
  return !/\d/.test(a.slice(prefix, a.length - suffix) + b.slice(prefix, b.length - suffix));
}
