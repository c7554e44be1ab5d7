/** The values of the keys of all channels that match a pattern, for a subscription with the option `state`. */

import { remember } from '../base/remember.js';
import { comparePositions, itemsOf, type PageAnswer, type PageQuestion } from '../wire/client/pattern-pages.js';
import type { PatternGap, WireMessage } from '../wire/messages.js';

const REMOVALS_MAX = 16_384;
const LOADS_AT_ONCE = 16;
/** Nodes forget a `refresh` after five minutes, so a reader that gets no page for almost that long may have missed one. */
const OFFLINE_MAX_MS = 240_000;

export type PatternValues = Map<string, Map<string, unknown>>;

export class PatternKeys {
  /** The values include all changes up to this position. */
  position = '';
  readonly #match: string;
  readonly #values: PatternValues;
  readonly #ask: (request: PageQuestion) => Promise<PageAnswer>;
  /** By channel and key. Of two messages with the same key the greater version wins, whichever arrives first. */
  readonly #versions = new Map<string, string>();
  /** The versions of recent removals, because an older value may still arrive. */
  readonly #removals = new Map<string, string>();
  #changedChannels = new Set<string>();
  /** The values are those that the user may read after this change of access. */
  #accessChangedAt = 0;
  /** By the wall clock, which goes on while a device sleeps. */
  #updatedAt = 0;

  constructor(match: string, values: PatternValues, ask: (request: PageQuestion) => Promise<PageAnswer>) {
    this.#match = match;
    this.#values = values;
    this.#ask = ask;
  }

  /** The channels whose values have changed since the last call. */
  takeChanged(): ReadonlySet<string> {
    const changed = this.#changedChannels;
    this.#changedChannels = new Set();
    return changed;
  }

  /** The position is taken first, so that no change is missed. */
  async load(): Promise<void> {
    const wholePattern = { channel: '', match: this.#match };
    const { position, accessChangedAt = 0 } = await this.#ask({ ...wholePattern, after: 'now' });
    this.#replace(this.#values.keys(), await this.#readPages(wholePattern));
    this.position = position;
    this.#accessChangedAt = accessChangedAt;
    this.#updatedAt = Date.now();
  }

  /** Applies the changes in a page, and reads again the channels whose values a gap or a deletion may have changed. */
  async follow(page: PageAnswer): Promise<void> {
    // a gap without a channel may concern any of them, and may set the position back
    if (page.gaps?.some(({ channel }) => channel === '')) return this.load();
    const hasAccessChanged = (page.accessChangedAt ?? 0) > this.#accessChangedAt;
    if (hasAccessChanged || Date.now() - this.#updatedAt > OFFLINE_MAX_MS) return this.load();
    this.#updatedAt = Date.now();
    if (comparePositions(page.position, this.position) <= 0) return;
    const items = itemsOf(page).filter(({ position }) => comparePositions(position, this.position) > 0);
    const stale = [...new Set(items.filter((item) => this.#needsReload(item)).map(({ channel }) => channel))];
    const loaded: WireMessage[][] = [];
    try {
      for (let i = 0; i < stale.length; i += LOADS_AT_ONCE) {
        const some = stale.slice(i, i + LOADS_AT_ONCE);
        loaded.push(...(await Promise.all(some.map((channel) => this.#readPages({ channel })))));
      }
    } catch {
      // an app may allow a whole pattern, but none of its channels by name
      return this.load();
    }
    for (const item of items) if ('id' in item) this.#apply(item);
    this.#replace(stale, loaded.flat());
    this.position = page.position;
  }

  #needsReload(item: WireMessage | PatternGap): boolean {
    const isGap = 'reason' in item;
    return isGap || (item.delete === true && this.#values.has(item.channel));
  }

  async #readPages(request: PageQuestion): Promise<WireMessage[]> {
    const pages: (readonly WireMessage[])[] = [];
    for (let after: string | undefined = 'state'; after;) {
      const { messages, more, position }: PageAnswer = await this.#ask({ ...request, after });
      pages.push(messages);
      // the next page of a pattern follows a position, and that of one channel follows a version
      after = more && (request.match ? position : `state-${messages[messages.length - 1]!.version}`);
    }
    return pages.flat();
  }

  #replace(channels: Iterable<string>, messages: readonly WireMessage[]): void {
    for (const channel of channels) {
      for (const key of this.#values.get(channel)?.keys() ?? []) this.#versions.delete(`${channel}\n${key}`);
      if (this.#values.delete(channel)) this.#changedChannels.add(channel);
    }
    for (const message of messages) {
      // the loaded value wins, even if this reader has seen a later removal that the node has lost
      this.#removals.delete(`${message.channel}\n${message.key}`);
      this.#apply(message);
    }
  }

  #apply({ channel, key, keep, data, erased, version = '' }: WireMessage): void {
    if (key === undefined || keep === false) return;
    const name = `${channel}\n${key}`;
    const known = this.#versions.get(name) ?? this.#removals.get(name) ?? '';
    const values = this.#values.get(channel) ?? new Map<string, unknown>();
    // `>=`, because deleting a message removes its value under the same version
    if ((erased || data === null) && version >= known) {
      remember(this.#removals, name, version, REMOVALS_MAX);
      this.#versions.delete(name);
      if (values.delete(key)) this.#changedChannels.add(channel);
      if (values.size === 0) this.#values.delete(channel);
    } else if (version > known) {
      this.#versions.set(name, version);
      this.#values.set(channel, values.set(key, data));
      this.#changedChannels.add(channel);
    }
  }
}
