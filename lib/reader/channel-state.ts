/**
 * The value of each key of a channel, for the subscriptions with the option `state`. It is read from the history in pages, and
 * then follows the channel's messages.
 */

import type { HalodError } from '../base/errors.js';
import type { WireMessage } from '../wire/messages.js';
import { EMPTY_POSITION, formatPosition, isLostName, parsePosition } from '../wire/position/position.js';
import type { History } from '../wire/queries.js';
import { KeyValues } from './key-values.js';

export interface StateSource {
  readPage(after: string): Promise<History>;
  /** The position of the reader that passes messages to `onMessage`. */
  position(): string | undefined;
  onLoaded(): void;
}

interface StateSubscription {
  readonly closed: boolean;
  /** `changedKey` is undefined if any key may have changed. */
  onState(changedKey?: string): void;
  fail(error: Error): void;
}

const RETRY_MS = 1_000;

/**
 * The delays between reloads of a state that lags behind the reader (`isBehind`). By the last reload, the nodes have either recovered the
 * entries that the reader has, or reported a gap to the reader.
 */
export const RELOAD_WAITS_MS = [1_000, 2_000, 4_000, 8_000, 16_000];

export class ChannelState {
  /** True if the values have been loaded and kept up to date since. */
  isLoaded = false;
  /** Resolves once the state is current again, or has failed; undefined while it is current. */
  loading: Promise<void> | undefined;
  readonly #source: StateSource;
  readonly #values: KeyValues;
  #subscriptions: readonly StateSubscription[] = [];
  /** The messages that have arrived since the first page was requested. */
  #arrivedWhileLoading: WireMessage[] = [];
  #isOutdated = true;
  /** How many loads in a row were behind the reader. */
  #loadsBehind = 0;
  #reloadTimer: ReturnType<typeof setTimeout> | undefined;

  constructor(source: StateSource, values: Map<string, unknown>) {
    this.#source = source;
    this.#values = new KeyValues(values);
  }

  /** New subscriptions get the state as soon as it is current. */
  setSubscriptions(subscriptions: readonly StateSubscription[]): void {
    const added = subscriptions.filter((subscription) => !this.#subscriptions.includes(subscription));
    this.#subscriptions = subscriptions;
    if (this.loading) return;
    if (this.#isOutdated) return this.load();
    for (const subscription of added) subscription.onState();
  }

  load(): void {
    this.#isOutdated = true;
    if (this.#isWanted) this.loading ??= this.#loadUntilCurrent();
    else this.isLoaded = false;
  }

  onMessage(message: WireMessage): void {
    const changesKey = message.key !== undefined && message.keep !== false;
    if (!changesKey && !message.delete) return;
    // The data of a deletion is the id of the deleted message, or null for the whole history. A deletion names no key,
    // so subscriptions are notified that any key may have changed.
    const deletesHistory = message.delete && message.data === null;
    if (deletesHistory) return this.load();
    if (this.loading) this.#arrivedWhileLoading.push(message);
    const hasChanged = this.isLoaded && this.#values.apply(message);
    if (hasChanged) this.#announce(message.delete ? undefined : message.key);
  }

  get #isWanted(): boolean {
    return this.#subscriptions.some(({ closed }) => !closed);
  }

  async #loadUntilCurrent(): Promise<void> {
    while (this.#isOutdated && this.#isWanted) {
      this.#isOutdated = false;
      this.#arrivedWhileLoading = [];
      await this.#readPages().catch((error) => this.#onFailure(error));
    }
    if (this.#isOutdated) this.isLoaded = false;
    this.#arrivedWhileLoading = [];
    this.loading = undefined;
  }

  async #readPages(): Promise<void> {
    const pages: History[] = [];
    const readerPosition = this.#source.position();
    // `state` asks for the first page, and `state-<version>` for the page after that version
    for (let after: string | undefined = 'state'; after;) {
      const page: History = await this.#source.readPage(after);
      pages.push(page);
      after = page.more && `state-${page.messages[page.messages.length - 1]!.version}`;
    }
    this.#values.reset(
      pages.flatMap(({ messages }) => messages),
      pages[0]!.position,
    );
    for (const message of this.#arrivedWhileLoading) this.#values.apply(message);
    this.isLoaded = true;
    this.#announce();
    this.#source.onLoaded();
    this.#loadsBehind = isBehind(pages.pop()!.position, readerPosition) ? this.#loadsBehind + 1 : 0;
    clearTimeout(this.#reloadTimer);
    if (this.#loadsBehind === 0 || this.#loadsBehind > RELOAD_WAITS_MS.length) return;
    const waitMs = RELOAD_WAITS_MS[this.#loadsBehind - 1];
    this.#reloadTimer = setTimeout(() => this.#isWanted && this.load(), waitMs);
    // in Node, the timer must not keep the process alive
    (this.#reloadTimer as { unref?(): void }).unref?.();
  }

  async #onFailure(error: HalodError): Promise<void> {
    if (!error.retry) for (const subscription of this.#subscriptions) subscription.fail(error);
    if (this.#isWanted) await new Promise((resolve) => setTimeout(resolve, RETRY_MS));
    this.#isOutdated = true;
  }

  #announce(changedKey?: string): void {
    for (const subscription of this.#subscriptions) subscription.onState(changedKey);
  }
}

/**
 * Whether the state comes from a node that lacks entries that the reader has, as happens just after a restore or a
 * partition. The values of those entries will not arrive as messages. Logs that the reader's position marks as lost
 * (`lostName`) are skipped, because the reader has had a gap for them and nodes no longer look for them.
 */
export function isBehind(statePosition: string, readerPosition = formatPosition(EMPTY_POSITION)): boolean {
  const state = parsePosition(statePosition);
  return [...parsePosition(readerPosition)].some(([log, s]) => !isLostName(log) && (state.get(log) ?? 0) < s);
}
