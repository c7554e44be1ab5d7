import { AnswerQueues } from '../../../../lib/core/cluster/answer-queues.js';
import { Feeds } from '../../../../lib/core/delivery/feed/feeds.js';
import type { FeedParts } from '../../../../lib/core/delivery/feed/parts.js';
import { PeerReaders } from '../../../../lib/core/delivery/feed/peer-readers.js';
import { FeedReader } from '../../../../lib/core/delivery/feed/reader.js';
import type { ReadResult } from '../../../../lib/core/delivery/history/read-result.js';
import { RemoteReads } from '../../../../lib/core/delivery/history/remote-reads.js';
import type { Gap } from '../../../../lib/core/log/append.js';
import { PeerRequests } from '../../../../lib/core/runtime/peer-requests.js';
import { Slices } from '../../../../lib/core/runtime/slices.js';
import { Timers } from '../../../../lib/core/runtime/timers.js';
import type { Entry } from '../../../../lib/wire/entry/entry.js';
import { positionAfter } from '../../../../lib/wire/entry/entry.js';
import { newEntry } from '../../../../lib/wire/entry/entry-bytes.js';
import type { LogId, NodeId } from '../../../../lib/wire/ids.js';
import type { RoutingMessage } from '../../../../lib/wire/peer/routing.js';
import { EMPTY_POSITION, formatPosition, type Position } from '../../../../lib/wire/position/position.js';

export const ME = 'me' as NodeId;
export const OWNER = 'owner' as NodeId;
export const PEER = 'peer' as NodeId;
/** Two logs of the channel. In a position such as `1~AAAAAAAA.7`, the 1 is the format, and the reader has log A up to entry 7. */
export const A = 'AAAAAAAA' as LogId;
export const B = 'BBBBBBBB' as LogId;

export const MESSAGE = { channel: 'c', user: '', publisher: '', seq: 0, data: '1' };

export class TestReader extends FeedReader {
  readonly got: string[] = [];

  constructor(channel: string, after: 'now' | Position, now = 0) {
    super(channel, after, now);
  }

  onStart(position: string, recovered: boolean, hasEnded: boolean): void {
    this.got.push(`started ${position} ${recovered ? 'recovered' : 'not recovered'}${hasEnded ? ', at the end' : ''}`);
  }

  onEntry(entry: Entry): void {
    this.got.push(`${entry.id} at ${positionAfter(entry)}`);
  }

  onGap(gap: Gap): void {
    this.got.push(`gap ${gap.reason} to ${formatPosition(gap.position)}`);
  }

  onPosition(position: Position): void {
    this.got.push(`moved ${formatPosition(position)}`);
  }
}

/** Entry number `s` of a log. `others` is the part of its position about other logs, such as `~BBBBBBBB.2`. */
export function entry(logId: LogId, s: number, others = ''): Entry {
  return { ...newEntry({ ...MESSAGE, explicitId: `${logId[0]}${s}` }), logId, s, others };
}

/** The feeds of one node. Its only channel has the messages in `stored`, and `owner` says which node owns it. */
export class FeedHarness {
  owner: NodeId = ME;
  holdsCopy = false;
  readonly stored: Entry[] = [];
  /** Those of `stored` that reads skip. */
  readonly duplicates = new Set<Entry>();
  gap: Gap | null = null;
  readonly sent: { to: NodeId; message: RoutingMessage }[] = [];
  readonly #network = { sendRouting: (to: NodeId, message: RoutingMessage) => void this.sent.push({ to, message }) };
  readonly slices = new Slices(() => undefined);
  readonly timers = new Timers(this.slices);
  readonly requests = new PeerRequests(this.timers, () => true);
  readonly feeds: Feeds;
  readonly peers: PeerReaders;

  constructor() {
    const { slices, timers, requests } = this;
    const base = { self: ME, slices, timers, requests, network: { ...this.#network, send: () => {} } };
    const answerQueues = new AnswerQueues({ ...base, membership: { get: () => undefined } });
    const parts: FeedParts = {
      ...base,
      answerQueues,
      remoteReads: new RemoteReads({ ...base, answerQueues }),
      clock: { atPeer: (_, now) => now },
      placement: { slotOf: () => 0, ownerOf: () => this.owner, isHolder: () => this.holdsCopy },
      channels: { prioritize: () => {}, serves: () => this.owner === ME, isReadable: () => this.owner === ME },
      heavyKeyUsers: { intercept: () => false },
      presence: { isTracked: () => false, onFeedMovedHere: () => {} },
      localReads: {
        hasEntriesAfter: () => false,
        priorityOf: () => 'last',
        read: (_channel, { after }) => this.#read(after as Position | 'start'),
        head: () => this.#head(),
        hasEnded: () => this.stored.at(-1)?.kind !== undefined,
      },
    };
    this.feeds = new Feeds(parts);
    this.peers = new PeerReaders({ ...parts, feeds: this.feeds });
  }

  tick(now: number): void {
    this.slices.setTime(now);
    this.feeds.recheck(now);
  }

  commit(...entries: Entry[]): void {
    this.stored.push(...entries);
    this.feeds.onEntries('c', entries);
  }

  lastSent<T extends RoutingMessage['type']>(type: T): Extract<RoutingMessage, { type: T }> {
    const found = this.sent.findLast(({ message }) => message.type === type);
    if (found === undefined) throw new Error(`no ${type} was sent`);
    return found.message as Extract<RoutingMessage, { type: T }>;
  }

  #head(): Position {
    const head = new Map<LogId, number>();
    for (const e of this.stored) head.set(e.logId, e.s);
    return head;
  }

  #read(after: Position | 'start'): ReadResult {
    const from = after === 'start' ? EMPTY_POSITION : after;
    const entries = this.stored.filter((e) => e.s > (from.get(e.logId) ?? 0) && !this.duplicates.has(e));
    return { gap: this.gap, entries, position: this.#head(), complete: true, notYet: null };
  }
}

/** The owner answers the last `interest` with a stream that begins after `position`. */
export function startStream(harness: FeedHarness, position: string, now: number): void {
  harness.slices.setTime(now);
  const { streamId } = harness.lastSent('interest');
  harness.feeds.onMessage(OWNER, { type: 'feed-start', channel: 'c', streamId, position, recovered: true });
}

/** Runs slices until no work is left. Returns what `take` has returned before the first, and after each. */
export function takePerTurn(harness: FeedHarness, take: () => number): number[] {
  const perTurn = [take()];
  for (let turn = 0; harness.slices.hasWork && turn < 1_000; turn++) {
    harness.slices.run(0);
    perTurn.push(take());
  }
  return perTurn;
}
