/** States such as `{"typing":true}` that clients set in channels. They are not fields of readers, because most set none. */
import type { PresentUser } from '../../../wire/peer/presence.js';
import type { ClientReader } from './types.js';

interface ReaderState {
  readonly state: string;
  readonly stateAt: number;
}

const NO_STATE: ReaderState = { state: '', stateAt: 0 };

export class ReaderStates {
  readonly #states = new Map<ClientReader, ReaderState>();
  readonly #wallNow: () => number;
  #lastAt = 0;

  constructor(wallNow: () => number) {
    this.#wallNow = wallNow;
  }

  /** `ageMs`: how long ago the client set the state, which it sends again after a reconnect. */
  set(reader: ClientReader, state: string, ageMs: number): void {
    // two states of the same millisecond need an order too, and the time 0 means that there is no state
    this.#lastAt = Math.max(this.#wallNow(), this.#lastAt + 1);
    this.#states.set(reader, { state, stateAt: Math.max(1, this.#lastAt - ageMs) });
  }

  delete(reader: ClientReader): void {
    if (this.#states.size > 0) this.#states.delete(reader);
  }

  /** Describes a user. `readers`: the user's connections that read the channel, of which the latest state counts. */
  describe(user: string, readers: readonly ClientReader[]): PresentUser {
    let latest = NO_STATE;
    let info = '';
    for (const reader of readers) {
      const own = this.#states.get(reader);
      if (own !== undefined && own.stateAt > latest.stateAt) latest = own;
      info = reader.session.info;
    }
    const member = { user, info, ...latest };
    return readers.some(({ usesPresence }) => usesPresence) ? member : { ...member, onlyReads: true };
  }
}

/** Whether `a` rather than `b` describes a user who is on several nodes: one that clients see, or else the later state. */
export function takesPrecedence(a: PresentUser, b: PresentUser): boolean {
  return a.onlyReads === b.onlyReads ? a.stateAt > b.stateAt : b.onlyReads === true;
}
