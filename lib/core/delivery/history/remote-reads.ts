/**
 * Reads channels that other nodes own. Each read ends once: with the owner's answer, or as unreadable if the link or the owner fails.
 *
 * Equal reads share one request. A read never joins a request that is already sent, whose answer may lack a message or a deletion that
 * the reader knows of. Instead, all that arrive meanwhile share the next one.
 */

import type { NodeId } from '../../../wire/ids.js';
import type { RoutingMessage } from '../../../wire/peer/routing.js';
import { formatPosition, type Position, parsePosition } from '../../../wire/position/position.js';
import type { AnswerQueues } from '../../cluster/answer-queues.js';
import type { PeerNetwork } from '../../cluster/peer-network.js';
import type { BaseParts } from '../../host/base-parts.js';
import { ANY_LINK_EVENT, type PeerRequest } from '../../runtime/peer-requests.js';
import { bytesOfEntries, type ReadRequest, type ReadResult, UNREADABLE } from './read-result.js';

/** An unanswered request is repeated under the same number, so the owner answers it once, and a late answer still counts. */
const RESEND_MS = 2_000;

type ReadAnswer = Extract<RoutingMessage, { type: 'read-answer' }>;
/** `after`: where to read, as in wire/position/after.ts; '' for the latest messages. */
type RemoteRequest = Omit<ReadRequest, 'after'> & {
  readonly after: string | Position;
  readonly isContinued?: boolean | undefined;
};

interface Caller {
  /** `hasWaited`: the result has waited for its turn on this node, so later messages of the owner may have overtaken it. */
  readonly onEnd: (result: ReadResult, hasWaited: boolean) => void;
}

interface SharedRead {
  readonly key: string;
  readonly owner: NodeId;
  readonly request: PeerRequest<ReadAnswer>;
  readonly channel: string;
  /** The callers that the request in flight is for. */
  callers: Set<Caller>;
  lateCallers: Set<Caller>;
  /** Cancels the request in flight; null while its result is being passed to the callers. */
  cancel: (() => void) | null;
}

export interface RemoteReadParts extends Pick<BaseParts, 'slices' | 'requests'> {
  readonly network: Pick<PeerNetwork, 'sendRouting'>;
  readonly answerQueues: Pick<AnswerQueues, 'own'>;
}

export class RemoteReads {
  readonly #parts: RemoteReadParts;
  /** Invariant: a read is here from its first request until no caller waits for another. */
  readonly #reads = new Map<string, SharedRead>();

  constructor(parts: RemoteReadParts) {
    this.#parts = parts;
  }

  /** Returns a function that cancels the read. */
  read(owner: NodeId, channel: string, read: RemoteRequest, onEnd: Caller['onEnd']): () => void {
    const shared = this.#sharedRead(owner, channel, read);
    const caller = { onEnd };
    shared.lateCallers.add(caller);
    if (!this.#reads.has(shared.key)) this.#sendNext(shared);
    return () => {
      this.#parts.answerQueues.own.cancel(caller);
      shared.lateCallers.delete(caller);
      if (!shared.callers.delete(caller) || shared.callers.size > 0 || shared.cancel === null) return;
      shared.cancel();
      this.#sendNext(shared);
    };
  }

  #sharedRead(owner: NodeId, channel: string, read: RemoteRequest): SharedRead {
    const { network, slices } = this.#parts;
    const { limit, waitedMs, isEdited } = read;
    const after = typeof read.after === 'string' ? read.after : formatPosition(read.after);
    const askedAt = slices.now;
    const since = waitedMs === undefined ? '' : askedAt - waitedMs;
    const key = `${owner} ${limit} ${since} ${isEdited === true} ${after} ${channel}`;
    const known = this.#reads.get(key);
    if (known !== undefined) return known;
    const send = (to: NodeId, req: number): void => {
      const waitedByNow = waitedMs === undefined ? undefined : waitedMs + Math.ceil(slices.now - askedAt);
      network.sendRouting(to, { type: 'read', req, channel, ...read, after, waitedMs: waitedByNow });
    };
    const request = { send, answerTypes: ['read-answer'], resendMs: RESEND_MS, endsOn: ANY_LINK_EVENT } as const;
    return { key, owner, channel, request, callers: new Set(), lateCallers: new Set(), cancel: null };
  }

  #sendNext(shared: SharedRead): void {
    [shared.callers, shared.lateCallers] = [shared.lateCallers, new Set()];
    if (shared.callers.size === 0) return void this.#reads.delete(shared.key);
    this.#reads.set(shared.key, shared);
    shared.cancel = this.#parts.requests.ask(shared.owner, shared.request, (answer) => {
      let result = UNREADABLE;
      try {
        if (typeof answer !== 'string' && answer.channel === shared.channel) result = resultOf(answer);
      } finally {
        // a malformed answer closes the link, but must not leave the callers waiting
        this.#onResult(shared, result);
      }
    });
  }

  #onResult(shared: SharedRead, result: ReadResult): void {
    const { own } = this.#parts.answerQueues;
    const bytes = bytesOfEntries(result.entries);
    // the late callers look for the owner again, instead of asking a node that cannot answer
    if (result === UNREADABLE)
      [shared.callers, shared.lateCallers] = [shared.callers.union(shared.lateCallers), new Set()];
    shared.cancel = null;
    let hasWaited = false;
    for (const caller of shared.callers) {
      const end = (): void => {
        own.charge(bytes);
        caller.onEnd(result, hasWaited);
      };
      // ahead of reads that have not begun, because this result already takes memory
      own.run(caller, end, bytes === 0 ? 'now' : 'ahead');
    }
    hasWaited = true;
    this.#sendNext(shared);
  }
}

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

function resultOf({ owner: isReadable, gap, entries, position, complete, isSearching }: ReadAnswer): ReadResult {
  if (!isReadable) return UNREADABLE;
  return {
    gap: gap && { reason: gap.reason, position: parsePosition(gap.position) },
    entries,
    position: parsePosition(position),
    complete,
    notYet: isSearching ? 'searching' : null,
  };
}
