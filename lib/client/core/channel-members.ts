/** The members of one channel. The list outlives each connection, so that the application only gets real changes. */
import type { PresenceRequest, PresentMember, ServerMessageOf } from '../../wire/messages.js';
import type { Presence } from '../../wire/queries.js';

export interface MembersChange {
  readonly joined: readonly PresentMember[];
  readonly updated: readonly PresentMember[];
  readonly left: readonly PresentMember[];
}

export class ChannelMembers {
  /** This client's own presence state, and when it was set. */
  state: unknown;
  #stateAt: number;
  readonly #tab: string | undefined;
  /** By user; null before the first list, and if there are too many members to list. */
  #members: Map<string, PresentMember> | null = null;
  #counts = { count: 0, anonymous: 0 };
  /** The version of the list (see `isLater`); '' before the first list. */
  #version = '';

  /** `tab`: the id by which nodes recognize the client's connections. Without it, each connection has its own entry in `states`. */
  constructor(state: unknown, now: number, tab?: string) {
    this.#tab = tab;
    this.state = state;
    this.#stateAt = now;
  }

  setState(state: unknown, now: number): void {
    this.state = state;
    this.#stateAt = now;
  }

  /** The field `presence` of a `subscribe` that is sent at `now`. */
  requestAt(now: number): PresenceRequest {
    const ageMs = Math.max(0, Math.round(now - this.#stateAt));
    return {
      ...(this.#tab && { tab: this.#tab }),
      ...(this.state === undefined ? {} : { state: this.state, ageMs }),
      ...(this.#version === '' ? {} : { known: this.#version }),
    };
  }

  get presence(): Presence {
    const members = [...(this.#members?.values() ?? [])];
    return { users: members.map(({ user }) => user), members, ...this.#counts };
  }

  /** Returns null if the client already has this version: while two connections overlap, both deliver it. */
  onMessage(m: ServerMessageOf<'members' | 'members-changed'>): MembersChange | null {
    const isList = m.type === 'members';
    // a change that arrives before the first list was meant for an earlier subscription, which the application has closed
    if (!isLater(m.version, this.#version) || (!isList && this.#version === '')) return null;
    this.#version = m.version;
    const members = this.#members;
    // ignore an incomplete count for a channel that is too large to list, if it is lower: a new owner still waits for other nodes
    const isIncomplete = m.version.endsWith('?');
    if (!members && isIncomplete && m.count < this.#counts.count) return null;
    const present = (isList ? m.members : [...m.joined, ...m.updated])?.map(withStates);
    const joined: PresentMember[] = [];
    const updated: PresentMember[] = [];
    const left: PresentMember[] = [];
    let { count } = m;
    if (members && present) {
      // a list only shows who has left if it is `complete`: all nodes with readers have reported to the channel's owner
      const gone = new Set(isList ? [] : m.left);
      if (isList && m.complete) for (const user of members.keys()) gone.add(user);
      for (const member of present) {
        const previous = members.get(member.user);
        if (!previous) joined.push(member);
        else if (JSON.stringify(previous) !== JSON.stringify(member)) updated.push(member);
        members.set(member.user, member);
        gone.delete(member.user);
      }
      for (const user of gone) {
        const member = members.get(user);
        if (member) left.push(member);
        members.delete(user);
      }
      // the node may count fewer if its list is incomplete
      count = members.size;
    } else if (isList) {
      // no events for the first list, nor for one that is too long to send
      this.#members = present ? new Map(present.map((member) => [member.user, member])) : null;
    }
    this.#counts = { count, anonymous: m.anonymous };
    return { joined, updated, left };
  }
}

/** A node of 1.0.0 sends no `states`, and a client may reach one during an upgrade. */
export function withStates(member: PresentMember): PresentMember {
  return { ...member, states: member.states ?? [member.state ?? {}] };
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
