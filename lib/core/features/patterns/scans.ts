/** On the owner: answers the nodes that read patterns, and wakes them when there are new items. Each of their streams has a scan here. */

import { HalodError } from '../../../base/errors.js';
import { LIMITS } from '../../../base/limits.js';
import type { Entry } from '../../../wire/entry/entry.js';
import { stampOf } from '../../../wire/entry/entry-head.js';
import type { NodeId } from '../../../wire/ids.js';
import { entryItem } from '../../../wire/peer/pattern-items.js';
import type { PatternMessageOf } from '../../../wire/peer/patterns.js';
import { isLive } from '../../cluster/membership/types.js';
import type { Table } from '../../cluster/table/table.js';
import type { Channel } from '../../log/storage/channel.js';
import { COST, COST_PER_SHARE, type Work } from '../../runtime/slices.js';
import type { StampCloser } from './closer.js';
import { FROM_NOW, RANKS } from './items.js';
import type { NoteParts } from './parts.js';
import type { PatternReply, PatternRequests } from './requests.js';
import { PatternScan, type ScanPage } from './scan.js';
import { ScanMemory } from './scan-buffer.js';
import { type SearchedChannel, Selection, SelectionIndex } from './selection.js';

/** A stream that is not pulled for this long is dropped. Readers cause a pull more often, even if they only wait. */
const IDLE_MS = 90_000;
const TOO_MANY = new HalodError('too-many', `at most ${LIMITS.patternStreamsMax} patterns can be read at once`);

interface Stream {
  readonly from: NodeId;
  readonly id: number;
  readonly name: string;
  readonly selection: Selection;
  readonly scan: PatternScan;
  readonly openedAt: number;
  pulledAt: number;
  /** The number of the latest pull. Earlier ones that arrive after it are refused. */
  round: number;
  /** The pull that waits, or whose page is being read. */
  pull: WaitingPull | null;
  /** The table has changed since the scan was opened or rewound. */
  needsRewind: boolean;
  /** The reader's node needs no further `pattern-wake` until it pulls again. */
  knowsOfNewItems: boolean;
}

/** A request for a page. It waits until this node can close a stamp (rule out new entries up to it), and has delivered the earlier ones. */
interface WaitingPull {
  readonly request: PatternMessageOf<'pattern-pull'>;
  readonly reply: PatternReply;
  closed: number | null;
}

const NO_STREAMS: readonly Stream[] = [];

export class PatternScans {
  readonly #parts: NoteParts;
  readonly #requests: PatternRequests;
  readonly #closer: StampCloser;
  /** By the reader's node and the stream's id. Invariant: `#index` has the same streams, and `#waiting` has no others. */
  readonly #streams = new Map<string, Stream>();
  readonly #index = new SelectionIndex<Stream>();
  readonly #waiting = new Set<Stream>();
  readonly #memory: ScanMemory;
  #table: Table;

  constructor(parts: NoteParts, requests: PatternRequests, closer: StampCloser) {
    this.#parts = parts;
    this.#requests = requests;
    this.#closer = closer;
    this.#memory = new ScanMemory(parts.channels.store.options.historyBytesPerNode);
    this.#table = parts.placement.table;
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
      const isLate =
        stamp <= store.lateArrivals.closedFor(channel.name, slot, stamp) && !store.log(slot, entry.logId)?.isOwn;
      const item = entryItem(stamp, isStored ? slot : slot + RANKS.notStored, channel.name, entry);
      for (const stream of streams) stream.scan.add(item, isLate);
    }
    this.#wake(streams);
  }

  /** An entry has arrived whose stamp this node has already closed. See `LateEntries.add`. */
  onLate(channel: Channel, address: number | undefined): void {
    this.#closer.late.add(channel, address);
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
    const { req, stream: id, opening, progress } = request;
    const reply = this.#requests.replyTo(from, req);
    let stream = this.#streams.get(`${from} ${id}`);
    if (stream?.name !== progress.name) stream = undefined;
    if (stream && progress.round <= stream.round) return reply.refuse();
    if (opening === null) {
      if (stream === undefined || stream.needsRewind || stream.pull !== null) return reply.refuse();
    } else if (stream === undefined || this.#isBroken(stream)) {
      this.onClose(from, id);
      if (this.#streams.size >= LIMITS.patternStreamsMax) return reply.refuse(TOO_MANY);
      stream = this.#open({ from, id, name: progress.name, selection: new Selection(opening.choice) }, opening.after);
    }
    this.#refusePull(stream);
    stream.round = progress.round;
    if (opening !== null && opening.after !== FROM_NOW && stream.round > 1) stream.scan.rewind(opening.after);
    stream.scan.onMerged(progress.mergedUpTo);
    stream.needsRewind = false;
    stream.pulledAt = this.#parts.slices.now;
    stream.pull = { request, reply, closed: null };
    this.#waiting.add(stream);
    this.#parts.core.requestFlush();
  }

  #open(identity: Pick<Stream, 'from' | 'id' | 'name' | 'selection'>, after: number): Stream {
    const { channels, slices } = this.#parts;
    const scan = new PatternScan(channels, this.#closer.late, this.#memory, identity.selection, after);
    const times = { openedAt: slices.now, pulledAt: slices.now };
    const stream = { ...identity, ...times, scan, round: 0, pull: null, needsRewind: false, knowsOfNewItems: true };
    this.#streams.set(`${stream.from} ${stream.id}`, stream);
    this.#index.add(stream);
    return stream;
  }

  /** If the lease has lapsed, another node may have owned the slots meanwhile. */
  #isBroken({ openedAt, scan }: Stream): boolean {
    return this.#parts.channels.lease.lapsedAt >= openedAt || scan.isOverrun;
  }

  onClose(from: NodeId, id: number): void {
    const stream = this.#streams.get(`${from} ${id}`);
    if (stream !== undefined) this.#drop(stream);
  }

  /** The reader's node learns that the stream has ended from the refusal of its waiting or next pull. */
  #drop(stream: Stream): void {
    this.#refusePull(stream);
    this.#streams.delete(`${stream.from} ${stream.id}`);
    this.#index.delete(stream);
    stream.scan.close();
  }

  #refusePull(stream: Stream): void {
    stream.pull?.reply.refuse();
    stream.pull = null;
    this.#waiting.delete(stream);
  }

  /** The scans keep their buffers, and wait until the readers' nodes rewind them under the new table. */
  onTable(): void {
    const { placement, channels, slices } = this.#parts;
    for (const stream of this.#streams.values()) {
      stream.scan.onTable(this.#table);
      // a reader's node that got the new table before this node may already have sent its rewinding pull
      if (stream.pull?.request.opening && stream.pull.closed === null) continue;
      stream.needsRewind = true;
      this.#refusePull(stream);
    }
    this.#table = placement.table;
    this.#wake(this.#streams.values());
    if (this.#streams.size > 0) channels.prioritizeAll(slices.now);
  }

  /** A stream survives a broken link if the reader's node is alive. */
  onPeerReset(peer: NodeId): void {
    const member = this.#parts.membership.get(peer);
    if (member !== undefined && isLive(member)) return;
    for (const stream of this.#streams.values()) if (stream.from === peer) this.#drop(stream);
  }

  /** Call it before the channels flush, so that the entries of this turn and the stamp for its pulls share one blocking write. */
  beforeFlush(now: number): void {
    if (this.#waiting.size === 0 || this.#parts.ports.journal === undefined) return;
    let closeAt: number | null = null;
    for (const { pull } of this.#waiting)
      if (pull!.closed === null && pull!.request.iteration === this.#table.iteration)
        closeAt = Math.max(closeAt ?? 0, pull!.request.closeAt);
    if (closeAt !== null) this.#closer.journalAhead(closeAt, now);
  }

  /** Answers the pulls that can be answered. Call it after the channels have delivered what is committed. */
  flush(now: number): void {
    const closer = this.#closer;
    const isDue = ({ pull }: Stream): boolean => pull!.request.iteration === this.#table.iteration;
    const due = this.#waiting.size === 0 ? NO_STREAMS : [...this.#waiting].filter(isDue);
    if (closer.prepare(due.length > 0, now)) this.#answerPulls(due, now);
    else if (due.length > 0) this.#parts.channels.prioritizeAll(now);
  }

  #answerPulls(streams: readonly Stream[], now: number): void {
    const { channels } = this.#parts;
    const uncommittedFrom = channels.oldestUncommittedStamp;
    for (const stream of streams) {
      if (this.#isBroken(stream)) this.#drop(stream);
      const { pull } = stream;
      if (pull === null) continue;
      if (pull.closed === null) {
        pull.closed = this.#closer.close(pull.request.closeAt, now);
        stream.scan.onClosed(pull.closed);
        stream.knowsOfNewItems = false;
      }
      if (uncommittedFrom <= pull.closed) continue;
      this.#waiting.delete(stream);
      // only the last pull begins at once, so that many pulls do not make this turn long
      pull.reply.start(this.#answerPull(stream, pull, pull.closed), this.#waiting.size === 0 ? COST_PER_SHARE : 0);
    }
  }

  /** Stops as soon as the pull is refused, because the scan may be rewound then. */
  *#answerPull(stream: Stream, pull: WaitingPull, closed: number): Work {
    const { scan } = stream;
    const rollbacks = this.#closer.rollbacks.after(scan.sentUpTo);
    const steps = scan.read(closed, Math.min(pull.request.limit, LIMITS.patternPageMax), this.#parts.slices.now);
    while (stream.pull === pull) {
      const { done, value } = steps.next();
      if (done) this.#sendPage(stream, { ...value, places: value.places.concat(rollbacks) }, closed);
      yield done ? COST.send : value;
    }
  }

  #sendPage(stream: Stream, { places, ...page }: ScanPage, closedUpTo: number): void {
    const { reply } = stream.pull!;
    stream.pull = null;
    const late = { closedUpTo, places };
    reply.send({ type: 'pattern-page', ...page, unused: [], late, missedUpTo: this.#parts.notes.missedUpTo });
  }

  #sweep(now: number): void {
    const { store } = this.#parts.channels;
    // a reader before this stamp gets a gap for all channels anyway
    const keptMs = Math.max(store.options.emptyChannelTtlMs, store.limits.longestAgeMs);
    const oldest = store.stampAt(now - keptMs);
    this.#parts.notes.trimBefore(oldest);
    this.#closer.late.trimBefore(oldest);
    for (const stream of this.#streams.values()) if (now - stream.pulledAt > IDLE_MS) this.#drop(stream);
  }
}
