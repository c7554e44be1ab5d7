/** The part of a roster that clients see: the readers that use presence. It is listed even if the whole roster is too large. */
import { LIMITS } from '../../../base/limits.js';
import type { PresentUser } from '../../../wire/peer/presence.js';

/** A room that was too large to list is listed again below this share of the limit. */
const LIST_AGAIN_BELOW = 0.9;

export interface UserChanges {
  readonly users: readonly PresentUser[];
  readonly left: readonly string[];
}

export const NO_CHANGES: UserChanges = { users: [], left: [] };

export function fitsInList(count: number, wasListed: boolean): boolean {
  return count <= LIMITS.presenceListedMax * (wasListed ? 1 : LIST_AGAIN_BELOW);
}

export class RosterForClients {
  readonly #users = new Map<string, PresentUser>();
  #isListed = true;

  get count(): number {
    return this.#users.size;
  }

  /** Watchers get the users, and not only their number. */
  get isListed(): boolean {
    return this.#isListed;
  }

  /** Null if there are too many to list. */
  get users(): PresentUser[] | null {
    return this.#isListed ? [...this.#users.values()] : null;
  }

  /** Call it before all watchers get the whole roster. */
  decideOnListing(): void {
    this.#isListed = fitsInList(this.count, this.#isListed);
  }

  /** Takes the changes of the whole roster, and returns those that clients see. */
  apply(changes: UserChanges): UserChanges {
    const users = changes.users.filter(({ onlyReads }) => !onlyReads);
    for (const member of users) this.#users.set(member.user, member);
    const hidden = changes.users.filter(({ onlyReads }) => onlyReads).map(({ user }) => user);
    const left: string[] = [];
    for (const user of [...changes.left, ...hidden]) if (this.#users.delete(user)) left.push(user);
    return { users, left };
  }
}
