/** Turns halod's lists of a channel's members into the join and leave events of one Centrifugo client. */
import type { PresentMember, ServerMessageOf } from '../../../../wire/messages.js';
import { anonymousInfoOf, type ClientInfo, infoOf } from './publication.js';
import type { ProtocolReply } from './schema.js';

/** The most events for one change in the number of anonymous readers. A crowd would otherwise cause thousands per reader. */
const ANONYMOUS_EVENTS_MAX = 16;

export class JoinsAndLeaves {
  /** Resolves when the first member list arrives. The subscribe reply waits for it, so that the client misses no later join. */
  readonly firstList: Promise<void>;
  readonly #user: string;
  #resolveFirstList: (() => void) | null = null;
  /** While the member list is incomplete: the users reported so far, with which the next list is compared. */
  #known: Set<string> | null = null;
  #anonymousCount = 0;
  /** Events that wait for the subscribe reply; null once it is sent. */
  #buffered: ProtocolReply[] | null = [];

  constructor(user: string) {
    this.#user = user;
    this.firstList = new Promise((resolve) => {
      this.#resolveFirstList = resolve;
    });
  }

  /** Returns the events that are to be sent now. */
  onChange(message: ServerMessageOf<'members' | 'members-changed'>): readonly ProtocolReply[] {
    const { channel, anonymous } = message;
    const join = (info: ClientInfo): ProtocolReply => ({ push: { channel, join: { info } } });
    const leave = (info: ClientInfo): ProtocolReply => ({ push: { channel, leave: { info } } });
    const { joined, left } = message.type === 'members' ? this.#applyList(message) : message;
    for (const { user } of joined) this.#known?.add(user);
    for (const user of left) this.#known?.delete(user);
    const events = [
      ...joined.map(({ user, info }) => join(infoOf(user, info))),
      ...left.map((user) => leave(infoOf(user))),
    ];
    // anonymous readers are numbered from 1, and those with the highest numbers join or leave
    const unchanged = Math.min(anonymous, this.#anonymousCount);
    const changed = Math.min(Math.abs(anonymous - this.#anonymousCount), ANONYMOUS_EVENTS_MAX);
    for (let n = unchanged + 1; n <= unchanged + changed; n++)
      events.push((anonymous > this.#anonymousCount ? join : leave)(anonymousInfoOf(n)));
    this.#anonymousCount = anonymous;
    if (this.#buffered === null) return events;
    this.#buffered.push(...events);
    return [];
  }

  #applyList({ members, complete, anonymous }: ServerMessageOf<'members'>) {
    const known = this.#known;
    const listed = new Set(members?.map(({ user }) => user));
    this.#known = complete || members === null ? null : new Set([...(known ?? []), ...listed]);
    let joined: readonly PresentMember[] = known === null ? [] : (members ?? []).filter(({ user }) => !known.has(user));
    const isFirstList = this.#resolveFirstList !== null;
    if (isFirstList) {
      // as in Centrifugo, a client gets a join event for itself
      joined = (members ?? []).filter(({ user }) => user === this.#user);
      this.#anonymousCount = anonymous;
      this.stopWaiting();
    }
    return { joined, left: complete && members !== null ? [...(known ?? [])].filter((user) => !listed.has(user)) : [] };
  }

  stopWaiting(): void {
    this.#resolveFirstList?.();
    this.#resolveFirstList = null;
  }

  /** Call it once the subscribe reply is sent. Later events are not buffered. */
  takeBuffered(): readonly ProtocolReply[] {
    const buffered = this.#buffered ?? [];
    this.#buffered = null;
    return buffered;
  }
}
