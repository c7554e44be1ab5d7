/** States such as `{"typing":true}` that clients set in channels. They are not fields of readers, because most use no presence. */
import { LIMITS } from '../../../base/limits.js';
import { TIMEOUTS } from '../../../base/timeouts.js';
import { NO_TABS, type PresentTab, type PresentUser } from '../../../wire/peer/presence.js';
import { listTabs } from './tabs.js';
import type { ClientReader, ConnectionEnd, TabRequest } from './types.js';

interface ReaderState extends PresentTab {
  readonly isPoll: boolean;
}

/** A tab whose connection has ended. The entry stays until `goneAt` even if the tab is back, for a query that began meanwhile. */
interface PausedTab {
  readonly channel: string;
  readonly user: string;
  readonly tab: PresentTab;
  readonly goneAt: number;
}

const NO_STATE: ReaderState = { id: '', state: '', stateAt: 0, isPoll: false };

export class ReaderStates {
  /** A state outlasts its connection, because a query describes the readers that were there when it began. */
  readonly #states = new WeakMap<ClientReader, ReaderState>();
  /** Earliest first. Invariant: `#pausedByUser` has the same tabs. */
  readonly #paused = new Set<PausedTab>();
  /** By `keyOf`, and then by the tab's id, earliest first. */
  readonly #pausedByUser = new Map<string, Map<string, PausedTab>>();
  readonly #wallNow: () => number;
  readonly #idPrefix: string;
  #lastAt = 0;
  #lastId = 0;

  /** `idPrefix` differs between nodes. */
  constructor(wallNow: () => number, idPrefix: string) {
    this.#wallNow = wallNow;
    this.#idPrefix = idPrefix;
  }

  get hasPaused(): boolean {
    return this.#paused.size > 0;
  }

  /** If the client names no tab, its connection is one. A user's polls without a name share one, or each poll would add a state. */
  setTab(reader: ClientReader, { tab, isPoll = false }: TabRequest): void {
    const id = tab ?? (isPoll ? '' : `${this.#idPrefix}.${(++this.#lastId).toString(36)}`);
    this.#states.set(reader, { ...NO_STATE, id, isPoll });
  }

  /** `ageMs`: how long ago the client set the state, which it sends again after a reconnect. */
  set(reader: ClientReader, state: string, ageMs: number): void {
    // two states of the same millisecond need an order too, and the time 0 means that there is no state
    this.#lastAt = Math.max(this.#wallNow(), this.#lastAt + 1);
    const stateAt = Math.max(1, this.#lastAt - ageMs);
    this.#states.set(reader, { ...(this.#states.get(reader) ?? NO_STATE), state, stateAt });
  }

  /** A tab stays listed for a while if its next connection is expected. That includes an aborted poll, because a new state aborts it. */
  onDisconnect(reader: ClientReader, end: ConnectionEnd, now: number): void {
    const tab = this.#states.get(reader);
    const { channel } = reader;
    const { user } = reader.session;
    if (tab === undefined || user === '' || !reader.usesPresence || (end === 'closed' && !tab.isPoll)) return;
    this.#endPause(channel, user, tab.id);
    const paused = { channel, user, tab, goneAt: now + TIMEOUTS.goneMs };
    const ofUser = this.#pausedByUser.get(keyOf(channel, user)) ?? new Map<string, PausedTab>();
    this.#pausedByUser.set(keyOf(channel, user), ofUser.set(tab.id, paused));
    this.#paused.add(paused);
    if (ofUser.size > LIMITS.presenceStatesMax) this.#endPause(channel, user, ofUser.keys().next().value!);
  }

  /** Deletes and yields the paused tabs whose time is over. */
  *takeExpired(now: number): Generator<PausedTab, void> {
    for (const paused of this.#paused) {
      if (now < paused.goneAt) return;
      this.#endPause(paused.channel, paused.user, paused.tab.id);
      yield paused;
    }
  }

  #pausedOf(channel: string, user: string): Map<string, PausedTab> | undefined {
    return this.hasPaused ? this.#pausedByUser.get(keyOf(channel, user)) : undefined;
  }

  #endPause(channel: string, user: string, id: string): void {
    const ofUser = this.#pausedOf(channel, user);
    const paused = ofUser?.get(id);
    if (ofUser === undefined || paused === undefined) return;
    this.#paused.delete(paused);
    ofUser.delete(id);
    if (ofUser.size === 0) this.#pausedByUser.delete(keyOf(channel, user));
  }

  /** Describes a user. `readers`: the user's connections that read the channel, of which there must be one. */
  describe(user: string, readers: readonly ClientReader[]): PresentUser {
    const { channel, session } = readers.at(-1)!;
    const tabs: PresentTab[] = [];
    let latest: PresentTab = NO_STATE;
    let onlyReads = true;
    for (const reader of readers) {
      const own = this.#states.get(reader) ?? NO_STATE;
      if (own.stateAt > latest.stateAt) latest = own;
      if (!reader.usesPresence) continue;
      onlyReads = false;
      tabs.push(own);
    }
    for (const { tab } of this.#pausedOf(channel, user)?.values() ?? []) {
      if (tab.stateAt > latest.stateAt) latest = tab;
      tabs.push(tab);
    }
    const { state, stateAt } = latest;
    const member = { user, info: session.info, state, stateAt, tabs: tabs.length > 0 ? listTabs(tabs) : NO_TABS };
    return onlyReads ? { ...member, onlyReads } : member;
  }
}

function keyOf(channel: string, user: string): string {
  return `${channel.length} ${channel}${user}`;
}
