/** Reads channels that other nodes own. Each read ends once: with the owner's answer, or as unreadable if none comes. */

import type { NodeId } from '../../../wire/ids.js';
import type { RoutingMessage } from '../../../wire/peer/routing.js';
import { formatPosition, type Position, parsePosition } from '../../../wire/position/position.js';
import type { PeerNetwork } from '../../cluster/peer-network.js';
import { ANY_LINK_EVENT, type PeerRequest, type PeerRequests } from '../../runtime/peer-requests.js';
import { type ReadRequest, type ReadResult, UNREADABLE } from './read-result.js';

/** An unanswered read ends after this time, and the caller may retry. */
const READ_TIMEOUT_MS = 2_000;

type ReadAnswer = Extract<RoutingMessage, { type: 'read-answer' }>;
/** `after`: where to read, as in wire/position/after.ts; '' for the latest messages. */
type RemoteRequest = Omit<ReadRequest, 'after'> & { readonly after: string | Position };

/** Returns a function that cancels the read. */
export function readRemotely(
  { network, requests }: { network: Pick<PeerNetwork, 'sendRouting'>; requests: PeerRequests },
  owner: NodeId,
  channel: string,
  read: RemoteRequest,
  onEnd: (result: ReadResult) => void,
): () => void {
  const after = typeof read.after === 'string' ? read.after : formatPosition(read.after);
  const request: PeerRequest<ReadAnswer> = {
    send: (to, req) => network.sendRouting(to, { type: 'read', req, channel, ...read, after }),
    answerTypes: ['read-answer'],
    timeoutMs: READ_TIMEOUT_MS,
    endsOn: ANY_LINK_EVENT,
  };
  return requests.ask(owner, request, (answer) =>
    onEnd(typeof answer !== 'string' && answer.channel === channel ? resultOf(answer) : UNREADABLE),
  );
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
