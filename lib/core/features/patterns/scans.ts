/** On the owner: answers the nodes that read patterns, and wakes them when there are new items. Each of their streams has a scan here. */

import { HalodError } from '../../../base/errors.js';
import { LIMITS } from '../../../base/limits.js';
import type { Entry } from '../../../wire/entry/entry.js';
import { stampOf } from '../../../wire/entry/entry-head.js';
import type { NodeId } from '../../../wire/ids.js';
import { entryItem } from '../../../wire/peer/pattern-items.js';
import type { PatternMessageOf } from '../../../wire/peer/patterns.js';
import type { PatternPlace } from '../../../wire/position/pattern-position.js';
import type { Channels } from '../../log/channels.js';
import type { Channel } from '../../log/storage/channel.js';
import { COST, COST_PER_SHARE, type Work } from '../../runtime/slices.js';
import { visitChannels } from './backlog.js';
import { RANKS } from './items.js';
import { LateEntries } from './late-entries.js';
import type { PatternNotes } from './notes.js';
import type { PatternReply, PatternRequests, RequestParts } from './requests.js';
import { PatternScan } from './scan.js';
import { type SearchedChannel, Selection, SelectionIndex } from './selection.js';

/** A stream that is not pulled for this long is dropped. Readers cause a pull more often, even if they only wait. */
const IDLE_MS = 90_000;
const NAMES_PER_ANSWER = 100;
const TOO_MANY = new HalodError('too-many', `at most ${LIMITS.patternStreamsMax} patterns can be read at once`);

export interface ScanParts extends RequestParts {
  readonly channels: Channels;
}

interface Stream {
  readonly from: NodeId;
  readonly id: number;
  readonly selection: Selection;
  readonly scan: PatternScan;
  readonly openedAt: number;
  pulledAt: number;
  /** The reader's node needs no further `pattern-wake` until it pulls again. */
  knowsOfNewItems: boolean;
}

/** A request for a page. It waits until this node can close a stamp (rule out new entries up to it), and has delivered the earlier ones. */
interface WaitingPull {
  readonly request: PatternMessageOf<'pattern-pull'>;
  readonly reply: PatternReply;
  closed: number | null;
}

export class PatternScans {
  readonly #parts: ScanParts;
  readonly #requests: PatternRequests;
  readonly #notes: PatternNotes;
  readonly #late: LateEntries;
  /** By the reader's node and the stream's id. Invariant: `#index` has the same streams, and `#waiting` has no others. */
  readonly #streams = new Map<string, Stream>();
  readonly #index = new SelectionIndex<Stream>();
  readonly #waiting = new Map<Stream, WaitingPull>();

  constructor(parts: ScanParts, requests: PatternRequests, notes: PatternNotes) {
    this.#parts = parts;
    this.#requests = requests;
    this.#notes = notes;
    this.#late = new LateEntries(parts.channels.store, parts.channels.copies, notes);
    parts.timers.every(IDLE_MS / 3, (now) => this.#sweep(now));
  }

  // what the channels report

  isRead(channel: string): boolean {
    return this.#streams.size > 0 && this.#index.find({ name: channel }) !== null;
  }

  onEntries(channel: SearchedChannel, entries: readonly Entry[]): void {
    const streams = this.#streams.size === 0 ? null : this.#index.find(channel);
    if (streams === null) return;
    const { store } = this.#parts.channels;
    const slot = this.#parts.placement.slotOf(channel.name);
    for (const entry of entries) {
      const isStored = entry.kind !== 'ephemeral';
      const stamp = isStored ? stampOf(entry) : store.closed.take(stampOf(entry));
      const isLate = stamp <= store.closed.of(slot) && !store.log(slot, entry.logId)?.isOwn;
      const item = entryItem(stamp, isStored ? slot : slot + RANKS.notStored, channel.name, entry);
      for (const stream of streams) stream.scan.add(item, isLate);
    }
    this.#wake(streams);
  }

  /** An entry has arrived whose stamp this node has already closed. See `LateEntries.add`. */
  onLate(channel: Channel, address: number | undefined): void {
    this.#late.add(channel, address, this.#parts.slices.now);
    this.#wake(this.#index.find(channel) ?? []);
  }

  #wake(streams: Iterable<Stream>): void {
    for (const stream of streams) {
      if (!stream.knowsOfNewItems) this.#requests.send(stream.from, { type: 'pattern-wake', stream: stream.id });
      stream.knowsOfNewItems = true;
    }
  }

  // streams

  /** Every stream is open at all owners, so this is their number in the cluster. */
  get streamCount(): number {
    return this.#streams.size;
  }

  onPull(from: NodeId, request: PatternMessageOf<'pattern-pull'>): void {
    const { req, stream: id, iteration, opening } = request;
    const reply = this.#requests.replyTo(from, req);
    if (iteration !== this.#parts.placement.table.iteration) return reply.refuse();
    if (opening !== null && this.#streams.size >= LIMITS.patternStreamsMax) return reply.refuse(TOO_MANY);
    if (opening !== null) this.#open(from, id, new Selection(opening.choice), opening.after);
    const stream = this.#streams.get(`${from} ${id}`);
    if (stream === undefined || this.#waiting.has(stream)) return reply.refuse();
    stream.pulledAt = this.#parts.slices.now;
    this.#waiting.set(stream, { request, reply, closed: null });
    this.#parts.core.requestFlush();
  }

  #open(from: NodeId, id: number, selection: Selection, after: number): void {
    this.onClose(from, id);
    const { channels, slices } = this.#parts;
    const scan = new PatternScan(channels, this.#late, selection, after);
    const stream = { from, id, selection, scan, openedAt: slices.now, pulledAt: slices.now, knowsOfNewItems: true };
    this.#streams.set(`${from} ${id}`, stream);
    this.#index.add(stream);
  }

  onClose(from: NodeId, id: number): void {
    const stream = this.#streams.get(`${from} ${id}`);
    if (stream !== undefined) this.#drop(stream);
  }

  /** The reader's node learns that the stream has ended from the refusal of its waiting or next pull. */
  #drop(stream: Stream): void {
    this.#waiting.get(stream)?.reply.refuse();
    this.#waiting.delete(stream);
    this.#streams.delete(`${stream.from} ${stream.id}`);
    this.#index.delete(stream);
  }

  /** Ends the streams of this peer, or all streams because this node has a new table. */
  endStreams(peer?: NodeId): void {
    const ended = [...this.#streams.values()].filter(({ from }) => peer === undefined || from === peer);
    if (peer === undefined) this.#wake(ended);
    for (const stream of ended) this.#drop(stream);
  }

  /** Answers the pulls that can be answered. Call it after the channels have delivered what is committed. */
  flush(now: number): void {
    this.#notes.closeIfNewTable(now);
    if (this.#waiting.size > 0 && this.#parts.channels.areAllReadable(now)) this.#answerPulls(now);
    this.#notes.flush();
  }

  #answerPulls(now: number): void {
    const { channels, slices } = this.#parts;
    const uncommittedFrom = channels.oldestUncommittedStamp;
    for (const [stream, pull] of this.#waiting) {
      // if the lease has lapsed, another node may have owned the slots meanwhile
      if (channels.lease.lapsedAt >= stream.openedAt || stream.scan.isOverrun) {
        this.#drop(stream);
        continue;
      }
      if (pull.closed === null) {
        this.#notes.onRead(now);
        pull.closed = channels.closeStamps(pull.request.closeAt, now);
        stream.scan.onClosed(pull.closed);
        stream.knowsOfNewItems = false;
      }
      if (uncommittedFrom <= pull.closed) continue;
      this.#waiting.delete(stream);
      // only the last pull begins at once, so that many pulls do not make this turn long
      slices.start(this.#answerPull(stream, pull, pull.closed), this.#waiting.size === 0 ? COST_PER_SHARE : 0);
    }
  }

  *#answerPull(stream: Stream, { request, reply }: WaitingPull, closed: number): Work {
    const { from, id, scan } = stream;
    const page = yield* scan.read(closed, Math.min(request.limit, LIMITS.patternPageMax), this.#parts.slices.now);
    const hasEnded = this.#streams.get(`${from} ${id}`) !== stream;
    if (hasEnded) reply.refuse();
    else reply.send({ type: 'pattern-page', ...page, missedUpTo: this.#notes.missedUpTo });
    yield COST.send;
  }

  #sweep(now: number): void {
    const { store } = this.#parts.channels;
    // a reader before this stamp gets a gap for all channels anyway
    const oldest = store.stampAt(now - Math.max(store.options.emptyChannelTtlMs, store.limits.longestAgeMs));
    this.#late.trimBefore(oldest);
    this.#notes.trimBefore(oldest);
    for (const stream of this.#streams.values()) if (now - stream.pulledAt > IDLE_MS) this.#drop(stream);
  }

  // questions about the selected channels

  onQuestion(from: NodeId, question: PatternMessageOf<'pattern-count' | 'pattern-list'>): void {
    this.#parts.slices.start(this.#answerQuestion(question, this.#requests.replyTo(from, question.req)));
  }

  *#answerQuestion(question: PatternMessageOf<'pattern-count' | 'pattern-list'>, reply: PatternReply): Work {
    const { channels, placement, slices } = this.#parts;
    const { iteration } = question;
    const canAnswer = (): boolean => iteration === placement.table.iteration && channels.areAllReadable(slices.now);
    if (!canAnswer()) return reply.refuse();
    const selection = new Selection(question.choice);
    const answer =
      question.type === 'pattern-count'
        ? ({ type: 'pattern-number', count: yield* this.#count(selection, question.after) } as const)
        : ({ type: 'pattern-names', ...(yield* this.#listWithKeys(selection, question.fromSlot)) } as const);
    if (canAnswer()) reply.send(answer);
    else reply.refuse();
  }

  *#count(selection: Selection, { stamp, rank }: PatternPlace): Generator<number, number> {
    const { store } = this.#parts.channels;
    let count = 0;
    yield* visitChannels(store, selection, stamp - 1, (channel) => {
      // equal stamps are ordered by slot
      const firstStamp = channel.slot.number > rank ? stamp : stamp + 1;
      count += channel.length - store.entries.indexOfStamp(channel, firstStamp);
    });
    return count;
  }

  *#listWithKeys(selection: Selection, fromSlot: number): Generator<number, { names: string[]; toSlot: number }> {
    const { channels } = this.#parts;
    const names: string[] = [];
    let slot = fromSlot;
    for (; slot < channels.store.options.slots && names.length < NAMES_PER_ANSWER; slot++) {
      const ofSlot = channels.serves(slot) ? [...channels.store.keys.inSlot(slot)] : [];
      for (const { channel, count } of ofSlot) if (count > 0 && selection.includes(channel)) names.push(channel);
      yield COST.glance + ofSlot.length * COST.check;
    }
    return { names, toSlot: slot };
  }
}
