/**
 * This node's figures of channels. It counts its own readers of any channel, but messages, bytes and keys only of the
 * channels that it owns.
 */

import { SessionReader } from '../../../core/clients/session/session.js';
import type { Core } from '../../../core/core.js';
import { isOfSource } from '../../../core/delivery/grants.js';
import type { Channel } from '../../../core/log/storage/channel.js';
import { COST } from '../../../core/runtime/slices.js';
import type { ChannelFigures, ChannelInfo } from '../../../wire/client/inspection.js';
import { STAMPS_PER_MS } from '../../../wire/entry/entry-bytes.js';
import type { AddName, Listings } from './listings.js';
import { isMatch, Ranking, type RankQuestion, type Scan } from './ranking.js';

export const READERS_NAMED_MAX = 100;
/** A slice reads the clock after each step, which takes as long as looking at a channel. So a step looks at this many. */
const CHANNELS_PER_STEP = 16;

type Figure = 'name' | Exclude<keyof ChannelFigures, 'channel'>;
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
  rank(question: RankQuestion, listings: Listings<{ total: number }>) {
    return listings.top(question, (add) => this.#list(question, add));
  }

  *#list({ match, sort }: RankQuestion, add: AddName): Scan<{ total: number }> {
    const { feeds } = this.#core;
    // an empty channel of a user (`@…`) is only listed if the pattern asks for such channels
    const isListedForReaders = (name: string): boolean =>
      (match[0] === '@' || name[0] !== '@') && feeds.hasReaders(name);
    let total = 0;
    yield* this.#visitOwned((name, channel) => {
      if (!isMatch(match, name)) return;
      if (this.#isEmpty(name, channel) && !isListedForReaders(name)) return;
      total++;
      add(name, this.#figure(sort as Figure, name, channel));
    });
    // readers are the only figure that this node has of other nodes' channels
    for (const name of sort === 'readers' ? feeds.channels() : []) {
      const isCandidate = !this.#owns(name) && isListedForReaders(name) && isMatch(match, name);
      const readers = isCandidate ? this.#readersOf(name).length : 0;
      if (readers > 0) add(name, readers);
      yield COST.check + readers * COST.glance;
    }
    return { total };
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
    const ranking = new Ranking(1);
    const typed = name.toLowerCase();
    yield* this.#visitOwned((other, channel) => {
      if (other === name || !isTypo(typed, other.toLowerCase())) return;
      const rate = this.#figure('rate', other, channel);
      if (rate + this.#figure('messages', other, channel) > 0) ranking.add(other, rate);
    });
    return ranking.top();
  }

  /** Visits each channel that this node owns, and that is stored, has readers on any node, or has had ephemeral messages. */
  *#visitOwned(visit: (name: string, channel?: Channel) => void): Scan<void> {
    const { feeds, channels } = this.#core;
    const { store } = channels;
    let seen = 0;
    const isStepOver = (): boolean => ++seen % CHANNELS_PER_STEP === 0;
    // These come first, because the look-up unpacks a packed channel, which the loop over the slots then finds. Other
    // packed channels are empty, and so are not listed.
    const unstored = new Set<string>();
    for (const names of [feeds.channels(), this.#ephemeralWithoutReaders()]) {
      for (const name of names) {
        if (this.#owns(name) && store.channel(name) === undefined && !isOfSource(name)) unstored.add(name);
        if (isStepOver()) yield CHANNELS_PER_STEP * COST.check;
      }
    }
    for (const slot of store.slots) {
      if (isStepOver()) yield CHANNELS_PER_STEP * COST.check;
      if (!channels.owns(slot.number)) continue;
      // a copy, so that a channel which is evicted and created again meanwhile is not visited twice
      for (const channel of [...slot.activeChannels]) {
        if (!isOfSource(channel.name) && !unstored.has(channel.name)) visit(channel.name, channel);
        if (isStepOver()) yield CHANNELS_PER_STEP * COST.check;
      }
    }
    for (const name of unstored) {
      visit(name, store.channel(name));
      if (isStepOver()) yield CHANNELS_PER_STEP * COST.check;
    }
  }

  *#ephemeralWithoutReaders(): Iterable<string> {
    const { feeds } = this.#core;
    for (const name of feeds.ephemeralRates.channels()) if (!feeds.hasReaders(name)) yield name;
  }

  #owns(name: string): boolean {
    return this.#core.channels.owns(this.#core.placement.slotOf(name));
  }

  #stored(name: string): Stored {
    const channel = this.#core.channels.store.channel(name);
    const of = (figure: Figure): number => this.#figure(figure, name, channel);
    return { rate: of('rate'), messages: of('messages'), bytes: of('bytes'), keys: of('keys') };
  }

  #isEmpty(name: string, channel: Channel | undefined): boolean {
    // most channels have entries, which spares the look-up of their keys
    return !channel?.bytes && this.#figure('bytes', name, channel) + this.#figure('rate', name, channel) === 0;
  }

  /** A pass over all channels computes only the figure that it sorts by. */
  #figure(figure: Figure, name: string, channel: Channel | undefined): number {
    const { channels, feeds } = this.#core;
    switch (figure) {
      case 'name':
        return 0;
      case 'readers':
        return feeds.hasReaders(name) ? this.#readersOf(name).length : 0;
      case 'rate': {
        const rate = (channel?.rateAt(this.#time) ?? 0) + feeds.ephemeralRates.rateOf(name, this.#time);
        return Math.round(rate * 100) / 100;
      }
      case 'messages':
        return channel?.messages ?? 0;
      case 'bytes':
        return (channel?.bytes ?? 0) + (channels.store.keys.of(name)?.bytes ?? 0);
      case 'keys':
        return channels.store.keys.of(name)?.count ?? 0;
      default:
        return figure satisfies never;
    }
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
