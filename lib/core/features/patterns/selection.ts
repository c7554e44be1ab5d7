/**
 * A `ChannelChoice` is plain data that names channels, by a pattern such as `orders:*` or by a list. A `Selection` is
 * compiled from it to test channel names, as a RegExp is from its source. Owners find the selections that include a
 * channel in an index.
 */
import type { ChannelChoice } from '../../../wire/peer/patterns.js';
import { matchesParts } from '../../../wire/wildcards.js';
import { isForApps, isOfSource } from '../../delivery/grants.js';

export class Selection {
  readonly choice: ChannelChoice;
  /** The same for equal choices. */
  readonly key: string;
  readonly #textsBetweenStars: readonly string[];
  readonly #names: ReadonlySet<string> | null;

  constructor({ names, isLiteral }: ChannelChoice) {
    this.choice = { names, isLiteral };
    this.key = `${isLiteral}\n${names.join('\n')}`;
    this.#names = isLiteral ? new Set(names) : null;
    this.#textsBetweenStars = this.pattern.split('*');
  }

  /** The pattern, or the first name. */
  get pattern(): string {
    return this.choice.names[0] ?? '';
  }

  /**
   * As in tokens, a private channel matches only a pattern with its prefix: `@*` includes `@alice`, but `*` does not.
   * The same goes for channels between apps (`#…`). Those in which nodes record how far they have read a source such as
   * Kafka (`#source:…`) do not even match `#*`.
   */
  includes(channel: string): boolean {
    if (this.#names !== null) return this.#names.has(channel);
    const prefix = this.#textsBetweenStars[0]!;
    if (!matchesParts(this.#textsBetweenStars, channel)) return false;
    if (prefix === '' && (isForApps(channel) || channel.startsWith('@'))) return false;
    return isOfSource(channel) === isOfSource(prefix);
  }
}

interface TrieNode<T> {
  /** By the code of the next character. */
  readonly children: Map<number, TrieNode<T>>;
  /** The child for `*`. It is also in `children`, but this field saves a look-up for each character. */
  star: TrieNode<T> | undefined;
  /** The values whose pattern or name ends here. */
  readonly values: Set<T>;
  /** For the node of a `*`: the number of the last search that has reached it. */
  search: number;
}

/** A channel can remember that no selection matches it, which makes its further messages cheaper. */
export interface SearchedChannel {
  readonly name: string;
  /**
   * The version of the index at which no selection matched. Adding a selection raises the version, and so invalidates
   * this cached result. Only the index sets it.
   */
  selectionsChecked?: number;
}

const STAR = '*'.charCodeAt(0);

const newNode = <T>(): TrieNode<T> => ({ children: new Map(), star: undefined, values: new Set(), search: 0 });

/** A trie over the patterns and names of selections, so that a message costs the same however many of them it does not match. */
export class SelectionIndex<T extends { readonly selection: Selection }> {
  readonly #root = newNode<T>();
  #addedEver = 0;
  #searchNumber = 0;
  #found: Set<T> | null = null;

  add(value: T): void {
    this.#addedEver++;
    for (const name of value.selection.choice.names) {
      let node = this.#root;
      for (let i = 0; i < name.length; i++) {
        const code = name.charCodeAt(i);
        if (!node.children.has(code)) node.children.set(code, newNode());
        node.star = node.children.get(STAR);
        node = node.children.get(code)!;
      }
      node.values.add(value);
    }
  }

  delete(value: T): void {
    for (const name of new Set(value.selection.choice.names)) deleteFrom(this.#root, name, value);
  }

  /** The values whose selection includes the channel; null if there are none, as for most channels. */
  find(channel: SearchedChannel): Set<T> | null {
    if (channel.selectionsChecked === this.#addedEver) return null;
    this.#searchNumber++;
    this.#follow(this.#root, channel.name, 0);
    const found = this.#found;
    this.#found = null;
    if (found === null) channel.selectionsChecked = this.#addedEver;
    return found;
  }

  /** Goes down from `start` along the channel's characters from this index on, and into each `*` on the way. */
  #follow(start: TrieNode<T> | undefined, channel: string, from: number): void {
    for (let node = start, at = from; node !== undefined; node = node.children.get(channel.charCodeAt(at++))) {
      if (node.star !== undefined) this.#followStar(node.star, channel, at);
      if (at === channel.length) return this.#collect(node, channel);
    }
  }

  #followStar(star: TrieNode<T>, channel: string, from: number): void {
    // the first visit has the lowest index, and so covers all later ones
    if (star.search === this.#searchNumber) return;
    star.search = this.#searchNumber;
    if (star.children.size === 0) return this.#collect(star, channel);
    for (let at = from; at <= channel.length; at++) this.#follow(star, channel, at);
  }

  #collect({ values }: TrieNode<T>, channel: string): void {
    if (values.size === 0) return;
    for (const value of values)
      if (value.selection.includes(channel)) this.#found = (this.#found ?? new Set<T>()).add(value);
  }
}

function deleteFrom<T>(node: TrieNode<T>, rest: string, value: T): void {
  if (rest === '') return void node.values.delete(value);
  const child = node.children.get(rest.charCodeAt(0))!;
  deleteFrom(child, rest.slice(1), value);
  if (child.values.size === 0 && child.children.size === 0) node.children.delete(rest.charCodeAt(0));
  node.star = node.children.get(STAR);
}
