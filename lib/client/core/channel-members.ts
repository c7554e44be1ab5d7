/**
 * The members of one channel. The list outlives each connection, so that the application only gets real changes.
 */
import type { PresenceRequest, PresentMember, ServerMessageOf } from '../../wire/client.js';
import type { Presence } from '../../wire/queries.js';

type MembersMessage = ServerMessageOf<'members' | 'members-changed'>;

export interface MembersChange {
  readonly joined: readonly PresentMember[];
  readonly updated: readonly PresentMember[];
  readonly left: readonly PresentMember[];
}

export class ChannelMembers {
  /** This client's own presence state, and when it was set. */
  #state: unknown;
  #stateAt: number;
  /** By user; null before the first list, and if there are too many members to list. */
  #members: Map<string, PresentMember> | null = null;
  #counts = { count: 0, anonymous: 0 };
  #version = '';

  constructor(state: unknown, now: number) {
    this.#state = state;
    this.#stateAt = now;
  }

  get state(): unknown {
    return this.#state;
  }

  setState(state: unknown, now: number): void {
    this.#state = state;
    this.#stateAt = now;
  }

  /** The field `presence` of a `subscribe` that is sent at `now`. */
  requestAt(now: number): PresenceRequest {
    const ageMs = Math.max(0, Math.round(now - this.#stateAt));
    return {
      ...(this.#state === undefined ? {} : { state: this.#state, ageMs }),
      ...(this.#version === '' ? {} : { known: this.#version }),
    };
  }

  get presence(): Presence {
    const members = [...(this.#members?.values() ?? [])];
    return { users: members.map(({ user }) => user), members, ...this.#counts };
  }

  /** Returns null if the client already has this version: while two connections overlap, both deliver it. */
  onMessage(m: MembersMessage): MembersChange | null {
    if (!isLater(m.version, this.#version)) return null;
    const isFirst = this.#version === '';
    // it was sent to a subscription that the application has closed since
    if (isFirst && m.type === 'members-changed') return null;
    this.#version = m.version;
    const previous = this.#members;
    // a room that was too large to list only seems small while its new owner waits for reports
    if (!isFirst && previous === null && m.version.endsWith('?') && m.count < this.#counts.count) return null;
    this.#counts = { count: m.count, anonymous: m.anonymous };
    if (m.type === 'members-changed') return this.#apply([...m.joined, ...m.updated], m.left);
    if (previous !== null && m.members !== null) {
      const present = new Set(m.members.map(({ user }) => user));
      // `complete`: all nodes with readers have reported to the channel's owner
      return this.#apply(m.members, m.complete ? [...previous.keys()].filter((user) => !present.has(user)) : []);
    }
    // no events for the first list, nor for one that is too long to send
    this.#members = m.members && new Map(m.members.map((member) => [member.user, member]));
    return { joined: [], updated: [], left: [] };
  }

  /** Updates the list, and returns what was really new to the client. */
  #apply(present: readonly PresentMember[], gone: readonly string[]): MembersChange {
    const members = this.#members;
    const joined: PresentMember[] = [];
    const updated: PresentMember[] = [];
    const left: PresentMember[] = [];
    if (members === null) return { joined, updated, left };
    for (const member of present) {
      const previous = members.get(member.user);
      if (previous === undefined) joined.push(member);
      else if (JSON.stringify(previous) !== JSON.stringify(member)) updated.push(member);
      members.set(member.user, member);
    }
    for (const user of gone) {
      const member = members.get(user);
      if (member !== undefined) left.push(member);
      members.delete(user);
    }
    // the node may count fewer if its list is incomplete
    this.#counts = { ...this.#counts, count: members.size };
    return { joined, updated, left };
  }
}

/**
 * A version is `<name>.<number in base 36>`, followed by `?` if the list is not complete. Versions with different
 * names come from different owners and cannot be compared, so the one that has just arrived counts as later.
 */
function isLater(version: string, known: string): boolean {
  const [name, number] = version.split('.');
  const [knownName, knownNumber] = known.split('.');
  return name !== knownName || Number.parseInt(number!, 36) > Number.parseInt(knownNumber!, 36);
}
