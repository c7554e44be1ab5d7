/**
 * How far the client has read one channel. Decides for each message whether it is new, a duplicate, or comes too early: by the
 * sequence number if the publisher numbers its messages, otherwise by the position and the id.
 */

import { remember } from '../../base/remember.js';
import { TIMEOUTS } from '../../base/timeouts.js';
import { identityOf } from '../../wire/entry/identity.js';
import { hasContent } from '../../wire/message-kind.js';
import type { After, GapReason, WireMessage } from '../../wire/messages.js';
import { isStartWord } from '../../wire/position/after.js';
import { entryOfPosition } from '../../wire/position/position.js';
import type { ChannelMembers } from './channel-members.js';
import { CLIENT_LIMITS, NEVER } from './limits.js';
import type { ExportedChannel } from './ports.js';
import { PositionVector } from './position-vector.js';

/** `hole`: an earlier message of the publisher is missing, so subscribe again from `rewindTo`. */
export type MessageCheck = 'new' | 'duplicate' | 'hole';

interface PublisherProgress {
  readonly seq: number;
  /** The reader's position after message `seq`. Reading from here brings the publisher's next message. */
  readonly position: string;
  /** `#gapCount` at that time. If it has not changed since, the next message must be `seq` + 1. Undefined allows one jump. */
  gapCount: number | undefined;
}

/** The log and the time of a message whose id is not the default one. */
interface KnownId {
  /** Null for a deletion, whose id stays taken even if the history is deleted. */
  readonly log: string | null;
  readonly time?: number;
  /** A gap may have hidden a deletion of the history, so only an earlier message with this id is a duplicate. */
  isFreed?: boolean;
}

/** The `log` of an id from a restored state, which does not name the logs. */
const UNKNOWN_LOG = '';

export class ChannelReader {
  readonly channel: string;
  /** The user's own channel, to which the node subscribes the client automatically. */
  isOwn = false;
  /** The application has subscribed to the channel. The user's own channel is read even without that. */
  isWanted = false;
  /** The server no longer chooses the channel, and it is not known yet whether the application may go on reading it. */
  isRemoved = false;
  /** The application has not said where this subscription begins, so the client's options `state` and `after` decide. */
  hasDefaultStart = false;
  /** When to subscribe again after a temporary refusal. */
  retryAt = NEVER;
  /** The subscription has been active, so the token allowed the channel at that time. */
  started = false;
  /** The node refused the channel with the current token, and the client waits for a new one. */
  awaitsToken = false;
  /** The new token has arrived. If the node refuses the channel again, the subscription ends. */
  hasNewToken = false;
  /** The members of the channel; null if the application does not want presence. */
  members: ChannelMembers | null = null;
  /** The reason and position of the last gap that a node reported, to recognise a duplicate. */
  lastGap = '';
  /** Where to subscribe again after `check` has found a hole. */
  rewindTo = '';
  /** Where the application wants to start: `now`, `start` or `last-50`; '' if it gave a position. */
  #startWord: After = '';
  #vector = new PositionVector();
  /** Needed because an empty channel has a position too, although its vector is empty. */
  #isPositionKnown = false;
  /** By `identityOf` the user and the publisher. */
  readonly #publishers = new Map<string, PublisherProgress>();
  /** The latest messages, by `identityOf` their user and id, except those with the default id `<publisher>.<seq>`. */
  readonly #ids = new Map<string, KnownId>();
  /** Number of gaps so far. After each, the `seq` of every publisher may jump once. */
  #gapCount = 0;
  /** It follows message `seq` of `publisher`, and was found `tries` times. */
  #lastHole = { publisher: '', seq: 0, tries: 0 };

  constructor(channel: string, after: After, restored?: ExportedChannel) {
    this.channel = channel;
    this.startAt(after, restored);
  }

  /** Sets the start, and discards any earlier progress. */
  startAt(after: After, restored?: ExportedChannel): void {
    const isPosition = !isStartWord(after);
    this.#startWord = isPosition ? '' : after;
    this.#vector = new PositionVector(isPosition ? after : undefined);
    this.#isPositionKnown = isPosition;
    this.#publishers.clear();
    this.#ids.clear();
    for (const [publisher, seq] of restored?.marks ?? []) this.#noteProgress(publisher, seq, this.#vector.format());
    for (const id of restored?.ids ?? []) this.#ids.set(id, { log: UNKNOWN_LOG });
  }

  get startsNow(): boolean {
    return this.#startWord === 'now';
  }

  get position(): string {
    return this.#vector.format();
  }

  get knownPosition(): string | undefined {
    return this.#isPositionKnown || this.#vector.hasEntries ? this.position : undefined;
  }

  /** Where to subscribe again from, on any node. For an empty channel, it is a position without entries. */
  get resumeAfter(): After {
    return this.knownPosition ?? this.#startWord;
  }

  /** Sets the first position of a subscription from `now` or `last-50`. Not from `start`, where earlier messages will follow. */
  onSubscribed(position: string): void {
    this.started = true;
    this.awaitsToken = false;
    if (this.knownPosition !== undefined || this.#startWord === 'start') return;
    this.#vector.merge(position);
    this.#isPositionKnown = true;
  }

  /** If the result is `new`, call `accept` next. A duplicate is accepted here. */
  check(m: WireMessage): MessageCheck {
    // it is not stored, so there is no entry to recognise it by
    if (m.keep === false) return 'new';
    const { log, s } = entryOfPosition(m.position);
    const { seq } = m;
    const publisher = identityOf(m.user, m.publisher ?? '');
    const progress = this.#publishers.get(publisher);
    let isOld = s <= this.#vector.lastEntryOf(log);
    if (progress && seq !== undefined) {
      isOld = seq <= progress.seq;
      if (seq > progress.seq + 1 && progress.gapCount === this.#gapCount) return this.#noteHole(publisher, progress);
    }
    if (isOld || this.#hasId(m, log)) {
      // the owner has stored this duplicate as the key's newest value, so it must change the state; setting `repeats` hides it from listeners
      if (!isOld && m.key) {
        (m as { repeats?: string }).repeats ??= m.id;
        return 'new';
      }
      // it may come from another log or publisher session than the first time, so update position and progress
      this.accept(m);
      return 'duplicate';
    }
    const deletesHistory = m.delete && m.data === null;
    if (deletesHistory) this.freeIds();
    return 'new';
  }

  /**
   * The history was deleted, perhaps within a gap, so new messages may have the ids of earlier ones. A gap for `size` hides no
   * recent deletion, because the node then reports `reset`. Ids that stay are needed for the duplicates that follow a partition.
   */
  freeIds(gap?: GapReason): void {
    for (const [id, known] of this.#ids) {
      if (known.log === null) continue;
      if (known.log === UNKNOWN_LOG || (gap !== 'size' && gap !== 'age')) this.#ids.delete(id);
      else if (gap === 'age') known.isFreed = true;
    }
  }

  /** Records that the reader has the message. Returns the position after it. */
  accept(m: WireMessage): string {
    if (m.keep === false) return this.position;
    const { log, s } = entryOfPosition(m.position);
    const position = this.#vector.advance(m.position, log, s);
    if (m.publisher !== undefined && m.seq !== undefined)
      this.#noteProgress(identityOf(m.user, m.publisher), m.seq, position);
    // skip an erased message, because the deletion of the history that erased it may already have freed its id
    if (hasDerivedId(m) || m.erased) return position;
    const known = { log: m.delete ? null : log, time: m.time };
    remember(this.#ids, identityOf(m.user, m.id), known, CLIENT_LIMITS.idsPerChannel);
    return position;
  }

  /** Advances the position without a message. */
  onPosition(position: string): void {
    this.#vector.merge(position);
    this.#isPositionKnown ||= this.startsNow;
  }

  covers(position: string, options?: { exceptLost: boolean }): boolean {
    return this.#vector.covers(position, options);
  }

  /** Messages before `position` are missing. For `unknown`, `lost` and `reset`, the logs that `position` does not name are gone too. */
  onGap(position: string, reason: GapReason): void {
    const unnamedAreLost = reason !== 'size' && reason !== 'age' && reason !== 'overflow';
    this.#vector.merge(position, unnamedAreLost);
    this.freeIds(reason);
    this.allowJumps();
  }

  /** The `seq` of each publisher may jump once, because messages are missing. */
  allowJumps(): void {
    this.#gapCount++;
  }

  /** The messages in the last hole are lost, so the `seq` of their publisher may jump once. */
  skipHole(): void {
    const progress = this.#publishers.get(this.#lastHole.publisher);
    if (progress) progress.gapCount = undefined;
  }

  /** Several attempts have not filled the last hole, so the missing message counts as lost. */
  get isHolePermanent(): boolean {
    return this.#lastHole.tries > CLIENT_LIMITS.rereadsMax;
  }

  /** The state of a reader that does not have the `unread` messages yet. */
  export(unread: readonly WireMessage[] = []): ExportedChannel {
    const marks = new Map([...this.#publishers].map(([publisher, progress]) => [publisher, progress.seq]));
    const ids = new Set<string>();
    for (const [id, known] of this.#ids) if (!known.isFreed) ids.add(id);
    for (const { id, user, seq, ...message } of unread) {
      const publisher = identityOf(user, message.publisher ?? '');
      ids.delete(identityOf(user, id));
      const highest = marks.get(publisher);
      if (seq !== undefined && highest !== undefined && seq <= highest) marks.set(publisher, seq - 1);
    }
    return { position: positionBefore(unread) ?? this.resumeAfter, marks: [...marks], ids: [...ids] };
  }

  #noteHole(publisher: string, progress: PublisherProgress): MessageCheck {
    const isSame = this.#lastHole.publisher === publisher && this.#lastHole.seq === progress.seq;
    this.#lastHole = { publisher, seq: progress.seq, tries: isSame ? this.#lastHole.tries + 1 : 1 };
    this.rewindTo = progress.position;
    return 'hole';
  }

  #hasId(m: WireMessage, log: string): boolean {
    const known = this.#ids.get(identityOf(m.user, m.id));
    if (known && (!known.isFreed || m.time < known.time!)) {
      const isWithinTtl = Math.abs(m.time - (known.time ?? m.time)) <= TIMEOUTS.idTtlMs;
      // an owner only stores an id twice in one log after the first message was removed, so the second message is new
      const isReused = m.seq === undefined && known.log === log;
      return isWithinTtl && !isReused;
    }
    if (hasDerivedId(m)) return false;
    // a renumbered message keeps the id `<publisher>.<seq>` from its first session, so check the progress of that session
    const dot = m.id.lastIndexOf('.');
    const progress = dot < 0 ? undefined : this.#publishers.get(identityOf(m.user, m.id.slice(0, dot)));
    return progress !== undefined && Number(m.id.slice(dot + 1)) <= progress.seq;
  }

  #noteProgress(publisher: string, seq: number, position: string): void {
    if (seq <= (this.#publishers.get(publisher)?.seq ?? 0)) return;
    // move it to the end, so that the least recently active publisher is removed first; needless while there are few
    if (this.#publishers.size > CLIENT_LIMITS.publishersPerChannel / 2) this.#publishers.delete(publisher);
    const progress = { seq, position, gapCount: this.#gapCount };
    remember(this.#publishers, publisher, progress, CLIENT_LIMITS.publishersPerChannel);
  }
}

/** Whether the id is `<publisher>.<seq>` of the message itself, which is the default for numbered messages. */
function hasDerivedId(m: WireMessage): boolean {
  const { id, publisher } = m;
  if (publisher === undefined || !id.startsWith(publisher) || id[publisher.length] !== '.') return false;
  return id.slice(publisher.length + 1) === String(m.seq);
}

/** The position of a reader that does not have these messages yet; undefined if there are none. */
export function positionBefore(messages: readonly WireMessage[]): string | undefined {
  const next = messages.find(({ keep }) => keep !== false);
  // a message's position begins with its own entry, `<log>.<number in base 36>`, so lower that number by one
  return next?.position.replace(/\.\w+/, (s) => `.${(Number.parseInt(s.slice(1), 36) - 1).toString(36)}`);
}

/** The message as the application gets it; undefined if it has no content, and changes neither the history nor the state. */
export function forApplication(message: WireMessage, position: string): WireMessage | undefined {
  if (!message.delete && message.key === undefined && !hasContent(message)) return;
  // the message may be a whole frame, whose `type` is not for the application
  const { type: _, ...fields } = message as WireMessage & { readonly type?: string };
  return { ...fields, position };
}
