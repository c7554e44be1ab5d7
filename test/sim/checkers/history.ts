/**
 * The recorded history of a run: one event in JSON on each line, and one append-only file for each process. The simulator and
 * tests with real processes write the same events, so the same checkers work for both. Files are long, so field names are short.
 */
import type { GapReason } from '../../../lib/wire/messages.js';

/**
 * Identifies a message: the nth message of publisher `p` to channel `ch`. After a failure that may change the order, the
 * publisher gets a new name.
 */
interface OfMessage {
  readonly ch: string;
  readonly p: string;
  readonly n: number;
}

interface OfReader {
  readonly client: string;
  readonly ch: string;
}

export type HistoryBody =
  /** `hash`: hash of the payload, unique in the run. `unordered`: the order of this publisher's messages is not guaranteed. */
  | ({ readonly kind: 'pub-invoke'; readonly hash: string; readonly unordered?: true } & OfMessage)
  /** `at`: the message's entry, as `<log>.<number in base 36>`. `due`: how many copies the message must have at least. */
  | ({ readonly kind: 'pub-ok'; readonly copies: number; readonly at?: string; readonly due?: number } & OfMessage)
  /** The publisher does not know whether the message is stored. */
  | ({ readonly kind: 'pub-unknown'; readonly why?: string } & OfMessage)
  /** The message was refused permanently and must never be delivered. */
  | ({ readonly kind: 'pub-fail'; readonly code: string } & OfMessage)
  /** `withoutLibrary`: the reader only remembers positions, so it may get a message twice, from two logs. */
  | ({ readonly kind: 'sub'; readonly after: 'now' | 'start' | 'position'; readonly withoutLibrary?: true } & OfReader)
  /** `recovered`: the node knows that the reader has missed nothing. */
  | ({ readonly kind: 'subscribed'; readonly recovered: boolean; readonly position?: string } & OfReader)
  /** A message reached the connection. The checkers ignore this. */
  | ({ readonly kind: 'recv'; readonly at?: string } & OfReader & OfMessage)
  /** A message reached the application. */
  | ({ readonly kind: 'callback'; readonly hash: string; readonly at?: string } & OfReader & OfMessage)
  /** `position`: where the reader is after the gap. */
  | ({ readonly kind: 'gap'; readonly reason: GapReason; readonly position?: string } & OfReader)
  /** The reader's position advanced without a message. */
  | ({ readonly kind: 'adv'; readonly position: string } & OfReader)
  /** The reader has unsubscribed, so it need not get more messages. */
  | ({ readonly kind: 'leave' } & OfReader)
  | { readonly kind: 'state'; readonly client: string; readonly state: string; readonly reason?: string }
  /** A node has stored the message as entry `at`. If several nodes have, one event is enough. */
  | ({ readonly kind: 'stored'; readonly at: string } & OfMessage)
  /** This process of a node has stored all entries of log `lid` up to number `s`. */
  | {
      readonly kind: 'hold';
      readonly node: string;
      readonly generation: number;
      readonly lid: string;
      readonly s: number;
    }
  /** This process of a node has ended, so it no longer holds anything. */
  | { readonly kind: 'gone'; readonly node: string; readonly generation: number }
  /** An app asked at `askedAt` to delete a channel's history, and got its answer. `isDone`: it was certainly deleted. */
  | { readonly kind: 'deletion'; readonly ch: string; readonly askedAt: number; readonly isDone: boolean }
  /** A node's retention removed the channel's entries in log `lid` up to number `s`. */
  | { readonly kind: 'evict'; readonly ch: string; readonly lid: string; readonly s: number }
  /**
   * The answer of a node to a query for history: the newest messages of a channel, oldest first.
   * `limit`: the number of messages that was requested or is kept, whichever is less. `atRest`: the run is over, so all nodes
   * must give the same answer.
   */
  | {
      readonly kind: 'listed';
      readonly node: string;
      readonly ch: string;
      readonly askedAt: number;
      readonly limit: number;
      readonly messages: readonly (readonly [p: string, n: number])[];
      readonly atRest: boolean;
    }
  /** Anything else that a node or a client reports. The checkers ignore this. */
  | { readonly kind: 'node'; readonly node: string; readonly event: string; readonly detail?: string }
  | { readonly kind: 'fault'; readonly fault: string; readonly nodes: readonly string[] }
  /** There are no more faults after this. */
  | { readonly kind: 'calm' };

/** `t`: milliseconds on one monotonic clock that all processes of the run share. */
export type HistoryEvent = { readonly t: number } & HistoryBody;

export function formatEvent(event: HistoryEvent): string {
  return `${JSON.stringify(event)}\n`;
}

/** @throws SyntaxError if the line is not an event, because a history with a broken line proves nothing */
export function parseEvent(line: string): HistoryEvent {
  const event = JSON.parse(line) as HistoryEvent;
  if (typeof event !== 'object' || event === null || typeof event.t !== 'number' || typeof event.kind !== 'string')
    throw new SyntaxError(`not an event of a history: ${line.slice(0, 200)}`);
  return event;
}

/** FNV-1a with 32 bits, to distinguish payloads and to detect damaged ones. */
export function hashOf(text: string): string {
  let hash = 0x811c9dc5;
  for (let i = 0; i < text.length; i++) hash = Math.imul(hash ^ text.charCodeAt(i), 0x01000193) >>> 0;
  return hash.toString(36);
}

/** The first entry in a position; in a message from a node, the message's own. Undefined for a position in several channels. */
export function entryOf(position: string): string | undefined {
  if (!position.startsWith('1~')) return undefined;
  const end = position.indexOf('~', 2);
  return position.slice(2, end < 0 ? undefined : end) || undefined;
}
