/**
 * The value of each key of a channel, for the subscriptions with the option `state`. It is read from the history in pages, and
 * then follows the channel's messages. Of two messages with the same key the greater version wins, whichever arrives first.
 */
import type { WireMessage } from '../wire/client.js';
import type { HalodError } from '../wire/errors.js';
import { entryOfPosition, isLostName, parsePosition } from '../wire/position.js';
import type { History } from '../wire/queries.js';
import { CLIENT_LIMITS, remember } from './core/limits.js';
import { notUpgraded } from './core/publish-sender.js';
import { isRemoval } from './core/reader.js';
import type { ClientCalls, Subscription } from './subscription.js';

/**
 * The waits before a state that `isBehind` is loaded again. Within their sum the nodes have found what the reader has,
 * or have given it a gap.
 */
export const RELOAD_WAITS_MS = [1_000, 2_000, 4_000, 8_000, 16_000];

export class ChannelState {
  /** The values have been loaded, and followed since. */
  isLoaded = false;
  /** Resolves once the state is current again, or has failed; undefined while it is current. */
  loading: Promise<void> | undefined;
  readonly #channel: string;
  readonly #calls: ClientCalls;
  readonly #values: Map<string, unknown>;
  #subscriptions: readonly Subscription[] = [];
  /** The message that has set each value. */
  readonly #newest = new Map<string, WireMessage>();
  /** The versions of recent removals, because an older value may still arrive. */
  readonly #removed = new Map<string, string>();
  /** What has arrived since the first page was requested. */
  #meanwhile: WireMessage[] = [];
  #isOutdated = true;
  /** How many loads in a row were behind the reader. */
  #loadsBehind = 0;
  #reload: ReturnType<typeof setTimeout> | undefined;

  /** It changes `values` in place, so that a change costs the same however many keys there are. */
  constructor(channel: string, calls: ClientCalls, values: Map<string, unknown>) {
    this.#channel = channel;
    this.#calls = calls;
    this.#values = values;
  }

  /** Gives the state to those of these subscriptions that are new, as soon as it is current. */
  add(subscriptions: readonly Subscription[]): void {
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
    if (!message.delete && (message.key === undefined || message.keep === false)) return;
    if (message.delete && message.data === null) return this.load();
    if (this.loading) this.#meanwhile.push(message);
    if (this.isLoaded && this.#apply(message)) this.#announce(message.delete ? undefined : message.key);
  }

  get #isWanted(): boolean {
    return this.#subscriptions.some(({ closed }) => !closed);
  }

  async #loadUntilCurrent(): Promise<void> {
    while (this.#isOutdated && this.#isWanted) {
      this.#isOutdated = false;
      this.#meanwhile = [];
      await this.#readPages().catch((error) => this.#onFailure(error));
    }
    if (this.#isOutdated) this.isLoaded = false;
    this.#meanwhile = [];
    this.loading = undefined;
  }

  async #readPages(): Promise<void> {
    const pages: (readonly WireMessage[])[] = [];
    const read = this.#calls.core.readers.get(this.#channel)?.position;
    let head = '';
    for (let after: string | undefined = 'state'; after; ) {
      const { messages, more, position }: History = await this.#calls.client.history(this.#channel, { after });
      pages.push(messages);
      head = position;
      after = more && `state-${messages[messages.length - 1]!.version}`;
    }
    for (const map of [this.#values, this.#newest, this.#removed]) map.clear();
    for (const message of [...pages.flat(), ...this.#meanwhile]) this.#apply(message);
    this.isLoaded = true;
    this.#announce();
    this.#calls.onActive();
    this.#loadsBehind = isBehind(head, read) ? this.#loadsBehind + 1 : 0;
    clearTimeout(this.#reload);
    const waitMs = RELOAD_WAITS_MS[this.#loadsBehind - 1];
    if (waitMs === undefined) return;
    this.#reload = setTimeout(() => this.#isWanted && this.load(), waitMs);
    // in Node, the timer must not keep the process alive
    (this.#reload as { unref?(): void }).unref?.();
  }

  async #onFailure(error: HalodError): Promise<void> {
    // an older node takes `state` for a position
    const cause = error.code === 'bad-position' ? notUpgraded() : error;
    if (!error.retry) for (const subscription of this.#subscriptions) subscription.fail(cause);
    if (this.#isWanted) await new Promise((resolve) => setTimeout(resolve, CLIENT_LIMITS.retryCapMs));
    this.#isOutdated = true;
  }

  /** Returns whether a value has changed. */
  #apply(message: WireMessage): boolean {
    if (message.delete) {
      const deleted = [...this.#newest.values()].filter(
        (value) => (value.repeats ?? value.id) === message.data && isBefore(value, message),
      );
      for (const value of deleted) this.#apply({ ...value, data: null });
      return deleted.length > 0;
    }
    const { key, version } = message as { key: string; version: string };
    const known = this.#newest.get(key)?.version ?? this.#removed.get(key) ?? '';
    // a value that is deleted keeps its version
    if (isRemoval(message) && version >= known) {
      remember(this.#removed, key, version, CLIENT_LIMITS.versionsMax);
      this.#newest.delete(key);
      return this.#values.delete(key);
    }
    if (version <= known) return false;
    this.#newest.set(key, message);
    this.#values.set(key, message.data);
    return true;
  }

  #announce(changedKey?: string): void {
    for (const subscription of this.#subscriptions) subscription.onState(changedKey);
  }
}

/**
 * Whether the state comes from a node that lacks the last entry which the reader has, as just after a restore. Values before that
 * entry will not arrive as messages.
 */
export function isBehind(head: string, read = '1~'): boolean {
  const last = [...parsePosition(read)].pop();
  return last !== undefined && !isLostName(last[0]) && (parsePosition(head).get(last[0]) ?? 0) < last[1];
}

/** A deletion has no version, and a reader with a backlog gets it after it has loaded values that are newer. */
function isBefore(value: WireMessage, deletion: WireMessage): boolean {
  return (value.time - deletion.time || entryOfPosition(value.position).s - entryOfPosition(deletion.position).s) < 0;
}
