/** Stores client sessions, so that any server can restore them. Each session is the newest message of its own channel; null deletes it. */
import { unpack } from 'msgpackr/unpack';
import type { HalodError, Node } from '../../index.js';
import { privateName } from '../private-name.js';
import { encode } from '../value-channel.js';
import { warn } from '../warn.js';
import { original, portable } from './values.js';

export interface SavedSession {
  readonly sid: string;
  /** Private session id, which no other client knows. */
  readonly pid: string;
  readonly rooms: string[];
  readonly data: unknown;
  /** The client was still connected when this was saved, so the time of its disconnect is unknown. */
  readonly isConnected?: true;
}

/** Collects the events that arrive while a client reconnects, before its socket is in the namespace. */
export class ReconnectBuffer<T extends { readonly id: string }> {
  readonly #events: T[] = [];
  #missedIds: ReadonlySet<string> = new Set();

  add(event: T): void {
    this.#events.push(event);
  }

  /** Excludes events that the client already gets as the `missedPackets` of its restored session. */
  exclude(missed: readonly T[]): void {
    this.#missedIds = new Set(missed.map(({ id }) => id));
  }

  get events(): readonly T[] {
    return this.#events.filter(({ id }) => !this.#missedIds.has(id));
  }
}

export class SavedSessions {
  readonly #node: Node;
  readonly #name: string;
  readonly #maxAgeMs: number;
  /** A client may connect again before the deletion of its session is stored. */
  readonly #beingDeleted = new Set<string>();

  constructor(node: Node, name: string, maxAgeMs: number) {
    this.#node = node;
    this.#name = name;
    this.#maxAgeMs = maxAgeMs;
  }

  /** Never rejects. Without a saved session the client begins a new one, which Socket.IO reports to the app. */
  async save(session: SavedSession): Promise<void> {
    try {
      await this.#node.publish(this.#channelOf(session.pid), encode(portable(session)));
    } catch (error) {
      // no warning for a temporary error: the node is stopping or partitioned, and reports that itself
      if ((error as Partial<HalodError>).retry) return;
      warn(this.#node, `the rooms and data of a Socket.IO client cannot be saved for its recovery: ${String(error)}`);
      // an earlier state of the session must not be restored
      await this.delete(session.pid);
    }
  }

  /** Never rejects. */
  async delete(pid: string): Promise<void> {
    this.#beingDeleted.add(pid);
    await this.#node.publish(this.#channelOf(pid), null).catch(() => undefined);
    this.#beingDeleted.delete(pid);
  }

  /** Returns a session and deletes it. Returns undefined if the client left it too long ago. */
  async take(pid: string): Promise<SavedSession | undefined> {
    if (this.#beingDeleted.has(pid)) return undefined;
    const channel = this.#channelOf(pid);
    const { messages } = await this.#node.history(channel, { limit: 1 });
    const last = messages.at(-1);
    if (!(last?.data instanceof Uint8Array)) return undefined;
    const session = original(unpack(last.data) as SavedSession);
    if (!session.isConnected && last.time < Date.now() - this.#maxAgeMs) return undefined;
    await this.#node.publish(channel, null);
    return session;
  }

  #channelOf(pid: string): string {
    return privateName(`${this.#name}#session#${pid}`);
  }
}

/** Whether a client in these rooms gets a broadcast with these options. */
export function isAddressedTo(
  rooms: readonly string[],
  { rooms: to, except }: { readonly rooms: readonly string[]; readonly except: readonly string[] },
): boolean {
  return (to.length === 0 || rooms.some((room) => to.includes(room))) && !rooms.some((room) => except.includes(room));
}
