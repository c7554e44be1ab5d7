/** Turns halod's lists of a channel's members into the join and leave events of one Centrifugo client. */
import type { PresentMember, ServerMessageOf } from '../../../wire/messages.js';
import { anonymousInfoOf, type ClientInfo, infoOf } from './publication.js';
import type { ProtocolReply } from './schema.js';

/** The most events for one change in the number of anonymous readers. A crowd would otherwise cause thousands per reader. */
const ANONYMOUS_EVENTS_MAX = 16;

export class JoinsAndLeaves {
  /** Resolves when the first member list arrives. The subscribe reply waits for it, so that the client misses no later join. */
  readonly hasList: Promise<void>;
  readonly #user: string;
  #onList: (() => void) | null = null;
  /** The users known so far, to compare with the next list while the current one is incomplete; otherwise null. */
  #known: Set<string> | null = null;
  #anonymous = 0;
  /** Events that wait for the subscribe reply; null once it is sent. */
  #early: ProtocolReply[] | null = [];

  constructor(user: string) {
    this.#user = user;
    this.hasList = new Promise((resolve) => {
      this.#onList = resolve;
    });
  }

  /** Returns the events that are to be sent now. */
  onChange(message: ServerMessageOf<'members' | 'members-changed'>): readonly ProtocolReply[] {
    const { channel, anonymous } = message;
    const join = (info: ClientInfo): ProtocolReply => ({ push: { channel, join: { info } } });
    const leave = (info: ClientInfo): ProtocolReply => ({ push: { channel, leave: { info } } });
    const { joined, left } = message.type === 'members' ? this.#changesIn(message) : message;
    for (const { user } of joined) this.#known?.add(user);
    for (const user of left) this.#known?.delete(user);
    const events = [
      ...joined.map(({ user, info }) => join(infoOf(user, info))),
      ...left.map((user) => leave(infoOf(user))),
    ];
    const [fewer, more] = [Math.min(anonymous, this.#anonymous), Math.max(anonymous, this.#anonymous)];
    for (let n = fewer + 1; n <= Math.min(more, fewer + ANONYMOUS_EVENTS_MAX); n++)
      events.push((anonymous > this.#anonymous ? join : leave)(anonymousInfoOf(n)));
    this.#anonymous = anonymous;
    if (this.#early === null) return events;
    this.#early.push(...events);
    return [];
  }

  #changesIn({ members, complete, anonymous }: ServerMessageOf<'members'>) {
    const known = this.#known;
    const listed = new Set(members?.map(({ user }) => user));
    this.#known = complete || members === null ? null : new Set([...(known ?? []), ...listed]);
    let joined: readonly PresentMember[] = known === null ? [] : (members ?? []).filter(({ user }) => !known.has(user));
    if (this.#onList !== null) {
      // as in Centrifugo, a client gets a join event for itself
      joined = (members ?? []).filter(({ user }) => user === this.#user);
      this.#anonymous = anonymous;
      this.stopWaiting();
    }
    return { joined, left: complete && members !== null ? [...(known ?? [])].filter((user) => !listed.has(user)) : [] };
  }

  /** Resolves `hasList`. */
  stopWaiting(): void {
    this.#onList?.();
    this.#onList = null;
  }

  /** Call it after the reply. Returns the events so far. */
  takeEarly(): readonly ProtocolReply[] {
    const early = this.#early ?? [];
    this.#early = null;
    return early;
  }
}
