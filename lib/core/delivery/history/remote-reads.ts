/** Reads channels that other nodes own. Each read ends once: with the owner's answer, or as unreadable if none comes. */
import type { NodeId } from '../../../wire/ids.js';
import type { RoutingMessage } from '../../../wire/peer/routing.js';
import { formatPosition, type Position, parsePosition } from '../../../wire/position/position.js';
import type { PeerNetwork } from '../../cluster/peer-network.js';
import { type ReadRequest, type ReadResult, UNREADABLE } from './read-result.js';

/** An unanswered read ends after this time, and the caller may retry. */
const READ_TIMEOUT_MS = 2_000;

type ReadAnswer = Extract<RoutingMessage, { type: 'read-answer' }>;
/** `after`: where to read, as in wire/position/after.ts; '' for the latest messages. */
type RemoteRequest = Omit<ReadRequest, 'after'> & { readonly after: string | Position };
type OnEnd = (result: ReadResult, now: number) => void;

interface PendingRead {
  readonly to: NodeId;
  readonly channel: string;
  readonly deadlineAt: number;
  readonly onEnd: OnEnd;
}

export class RemoteReads {
  readonly #network: Pick<PeerNetwork, 'sendRouting'>;
  readonly #pending = new Map<number, PendingRead>();
  #lastNumber = 0;

  constructor(network: Pick<PeerNetwork, 'sendRouting'>) {
    this.#network = network;
  }

  /** Returns the number to `cancel` it with. */
  read(to: NodeId, channel: string, { after, ...amounts }: RemoteRequest, onEnd: OnEnd, now: number): number {
    const req = ++this.#lastNumber;
    this.#pending.set(req, { to, channel, deadlineAt: now + READ_TIMEOUT_MS, onEnd });
    const from = typeof after === 'string' ? after : formatPosition(after);
    this.#network.sendRouting(to, { type: 'read', req, channel, after: from, ...amounts });
    return req;
  }

  cancel(number: number): void {
    this.#pending.delete(number);
  }

  onAnswer(from: NodeId, m: ReadAnswer, now: number): void {
    const read = this.#pending.get(m.req);
    if (read?.to !== from || read.channel !== m.channel) return;
    this.#pending.delete(m.req);
    read.onEnd(resultOf(m), now);
  }

  onPeerReset(peer: NodeId, now: number): void {
    this.#endWhere(({ to }) => to === peer, now);
  }

  nextWakeAt(): number {
    // the oldest read ends first, because all have the same timeout
    for (const { deadlineAt } of this.#pending.values()) return deadlineAt;
    return Number.POSITIVE_INFINITY;
  }

  tick(now: number): void {
    if (now >= this.nextWakeAt()) this.#endWhere(({ deadlineAt }) => now >= deadlineAt, now);
  }

  #endWhere(matches: (read: PendingRead) => boolean, now: number): void {
    const matching = [...this.#pending].filter(([, read]) => matches(read));
    for (const [req] of matching) this.#pending.delete(req);
    for (const [, { onEnd }] of matching) onEnd(UNREADABLE, now);
  }
}

/** The message with which the owner answers a peer's read. */
export function answerTo({ req, channel }: { req: number; channel: string }, result: ReadResult): ReadAnswer {
  const { gap, entries, position, complete, notYet } = result;
  return {
    type: 'read-answer',
    req,
    channel,
    owner: notYet !== 'unreadable',
    gap: gap && { reason: gap.reason, position: formatPosition(gap.position) },
    entries,
    position: formatPosition(position),
    complete,
    isSearching: notYet === 'searching',
  };
}

function resultOf({ owner, gap, entries, position, complete, isSearching }: ReadAnswer): ReadResult {
  if (!owner) return UNREADABLE;
  return {
    gap: gap && { reason: gap.reason, position: parsePosition(gap.position) },
    entries,
    position: parsePosition(position),
    complete,
    notYet: isSearching ? 'searching' : null,
  };
}
