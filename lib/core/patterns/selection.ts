/** The channels that a reader of many has chosen, and an index that finds the selections which include a channel. */
import type { ChannelChoice } from '../../wire/patterns.js';
import { matches } from '../pattern.js';
import { isForApps, isOfSource } from '../session/grants.js';

export class Selection {
  readonly choice: ChannelChoice;
  /** The same for equal choices. */
  readonly key: string;
  /** Each included channel begins with one of these. */
  readonly prefixes: readonly string[];
  readonly #names: ReadonlySet<string> | null;

  constructor({ names, isLiteral }: ChannelChoice) {
    this.choice = { names, isLiteral };
    this.key = `${isLiteral}\n${names.join('\n')}`;
    this.#names = isLiteral ? new Set(names) : null;
    this.prefixes = isLiteral ? [...this.#names!] : [this.pattern.split('*')[0]!];
  }

  /** The pattern, or the first name. */
  get pattern(): string {
    return this.choice.names[0] ?? '';
  }

  /** As in tokens, a private channel matches only a pattern that begins like it. */
  includes(channel: string): boolean {
    if (this.#names !== null) return this.#names.has(channel);
    const prefix = this.prefixes[0]!;
    if (!channel.startsWith(prefix)) return false;
    if (prefix === '' && (isForApps(channel) || channel.startsWith('@'))) return false;
    return isOfSource(channel) === isOfSource(prefix) && matches(this.pattern, channel);
  }
}

interface TrieNode<T> {
  readonly children: Map<number, TrieNode<T>>;
  readonly values: Set<T>;
}

const newNode = <T>(): TrieNode<T> => ({ children: new Map(), values: new Set() });

/** A trie over the prefixes of selections, so that a message costs the same however many patterns it does not begin like. */
export class SelectionIndex<T extends { readonly selection: Selection }> {
  readonly #root = newNode<T>();

  add(value: T): void {
    for (const prefix of value.selection.prefixes) {
      let node = this.#root;
      for (let i = 0; i < prefix.length; i++) {
        const code = prefix.charCodeAt(i);
        if (!node.children.has(code)) node.children.set(code, newNode());
        node = node.children.get(code)!;
      }
      node.values.add(value);
    }
  }

  delete(value: T): void {
    for (const prefix of value.selection.prefixes) deleteFrom(this.#root, prefix, value);
  }

  /** The values whose selection includes the channel; null if there are none, as for most channels. */
  find(channel: string): Set<T> | null {
    let found: Set<T> | null = null;
    let node: TrieNode<T> | undefined = this.#root;
    for (let i = 0; node !== undefined; i++) {
      if (node.values.size > 0) {
        for (const value of node.values)
          if (value.selection.includes(channel)) found = (found ?? new Set<T>()).add(value);
      }
      node = i < channel.length ? node.children.get(channel.charCodeAt(i)) : undefined;
    }
    return found;
  }
}

function deleteFrom<T>(node: TrieNode<T>, rest: string, value: T): void {
  if (rest === '') return void node.values.delete(value);
  const child = node.children.get(rest.charCodeAt(0))!;
  deleteFrom(child, rest.slice(1), value);
  if (child.values.size === 0 && child.children.size === 0) node.children.delete(rest.charCodeAt(0));
}
