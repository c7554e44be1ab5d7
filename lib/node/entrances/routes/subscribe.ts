/**
 * `GET /v1/subscribe` and `GET /v1/poll`: reads the channels and the position from the request. A
 * reader that another node should serve is redirected before anything is sent.
 */

import type { IncomingMessage, ServerResponse } from 'node:http';
import { HalodError } from '../../../base/errors.js';
import { TIMEOUTS } from '../../../base/timeouts.js';
import { StreamPositions } from '../../../core/clients/session/stream-positions.js';
import { readPresenceQuery } from '../../../wire/client/presence-request.js';
import type { After } from '../../../wire/messages.js';
import { isStartWord } from '../../../wire/position/after.js';
import type { Access, Authenticator } from '../../access/auth/authenticator.js';
import { credentialsFrom } from '../../access/auth/credentials.js';
import type { Origins } from '../../access/auth/origin.js';
import { ORIGIN_PROOF_PARAMETER } from '../../access/auth/origin-proof.js';
import { CLOCK_SKEW_MS } from '../../access/auth/tokens.js';
import { choiceOf } from '../../access/chosen/choice.js';
import { ChosenPositions } from '../../access/chosen/chosen-positions.js';
import type { Allowance, Quotas } from '../../access/limits/quotas.js';
import type { ClientMistakes } from '../../access/logs/client-mistakes.js';
import { type Target, wholeNumber } from '../../process/net/target.js';
import type { Departures } from '../connections/departures.js';
import { keepWhileAnswering, type SocketKeeper } from '../connections/sockets.js';
import { isEventSource } from '../http/event-source.js';
import { afterFrom, isSet, preferredType, streamStartFrom } from '../http/request.js';
import { checkNotDraining, checkServing, type ServingContext } from '../pipeline/serving.js';
import { type PollContext, poll } from '../transports/poll.js';
import { type HttpReading, StreamConnection, type StreamContext } from '../transports/stream.js';
import { isPlainReader } from './chosen-channels.js';
import type { Subscriptions } from './subscriptions.js';

export interface SubscribeContext extends ServingContext, StreamContext, PollContext {
  readonly authenticator: Authenticator;
  readonly origins: Origins;
  readonly quotas: Quotas;
  readonly departures: Departures;
  readonly mistakes: ClientMistakes;
}

/** A request for a stream or a poll, from a caller who may read its channels. */
export interface Reader {
  readonly request: IncomingMessage;
  readonly response: ServerResponse;
  readonly target: Target;
  readonly access: Access;
  readonly channels: readonly string[];
  /** Only with POST. */
  readonly body: Subscriptions | undefined;
  readonly keeper: SocketKeeper;
}

/** @throws HalodError */
export function subscribe(reader: Reader, context: SubscribeContext): void {
  const { request, response, target, access } = reader;
  const framing = framingFor(request.headers.accept);
  const reading = parseReading(reader, streamStartFrom(request, target.query), context);
  checkServing(context);
  checkNotDraining(context);
  if (tryRedirect(reader, context)) return;
  const allowance = admit(reader, 'connection', context);
  // if the client understands the message `move`, this node may move it later
  const movable = isSet(target.query, 'moves');
  const relay = mustRelay(reader, context);
  const answersPings = isSet(target.query, 'pongs');
  new StreamConnection(response, { framing, access, movable, relay, answersPings, ...reading }, allowance, context);
}

/** Resolves with the body of the answer; null if the client was redirected. @throws HalodError */
export async function longPoll(reader: Reader, context: SubscribeContext): Promise<string | null> {
  const { request, response, target, access, body } = reader;
  const { pollWaitMs, pollWaitMaxMs } = TIMEOUTS;
  const wantedMs =
    body?.waitMs ?? (wholeNumber(target.query, 'wait', pollWaitMaxMs / 1_000) ?? pollWaitMs / 1_000) * 1_000;
  const waitMs = Math.min(wantedMs, pollWaitMaxMs, remainingValidMs(access));
  const reading = parseReading(reader, afterFrom(target.query) ?? 'now', context);
  checkServing(context);
  if (tryRedirect(reader, context)) return null;
  const allowance = admit(reader, 'poll', context);
  const closed = new AbortController();
  response.on('close', () => {
    allowance.release();
    closed.abort();
  });
  const { address } = allowance;
  const directUrlOf = context.directUrls?.for(request);
  return poll({ access, address, waitMs, directUrlOf, ...reading }, context, closed.signal);
}

/** A poll ends when its token expires, and the next one needs a new token. */
export function remainingValidMs({ grants }: Access): number {
  return Math.max(0, grants.expiresAt + CLOCK_SKEW_MS - Date.now());
}

/** Counts the reader towards the limits of its address and user. @throws HalodError `too-many` */
export function admit(
  { response, access, keeper }: Pick<Reader, 'response' | 'access' | 'keeper'>,
  kind: 'connection' | 'poll',
  context: SubscribeContext,
): Allowance {
  const { req: request, socket } = response;
  // if the client disconnected while its token was being checked, no `close` event will release the allowance
  if (response.destroyed) throw new HalodError('bad-request', 'the connection was closed');
  // a request that is pipelined behind another one would take up a session while it waits
  if (socket === null) throw new HalodError('too-many', 'a stream or a poll needs a connection of its own');
  const allowance = context.quotas.connect(request, kind);
  allowance.admit(access, kind);
  keepWhileAnswering(keeper, response);
  context.departures.watch(socket);
  return allowance;
}

function parseReading(reader: Reader, after: After, { mistakes }: SubscribeContext): HttpReading {
  const { target, access, body } = reader;
  const channels = [...reader.channels];
  for (const channel of channels) mistakes.noteChannel(channel);
  if (access.user !== '') channels.push(`@${access.user}`);
  if (channels.length === 0) throw new HalodError('bad-channel', 'a channel, a user or a token is missing');
  const choice = isPlainReader(reader) ? choiceOf(access) : undefined;
  const positions = choice ? new ChosenPositions(access.user, choice.stays) : new StreamPositions(channels);
  if (body !== undefined) {
    for (const [channel, start] of body.starts) if (!isStartWord(start)) positions.set(channel, start);
    return { positions, after: 'now', starts: body.starts, hasMismatchedPosition: false, presence: body.presence };
  }
  const presence = readPresenceQuery(target.query.get('presence'), positions.channels);
  if (after === 'start') positions.startFromOldest();
  // `resume` loads the position, and returns false if it belongs to other channels
  const hasMismatchedPosition = !isStartWord(after) && !positions.resume(after);
  return { positions, after: hasMismatchedPosition ? 'now' : after, hasMismatchedPosition, presence };
}

/** The default is `text/event-stream`, which curl and browsers can show. */
export function framingFor(accept = '*/*'): 'sse' | 'ndjson' {
  const type = preferredType(accept, ['text/event-stream', 'application/x-ndjson']);
  if (type !== undefined) return type === 'text/event-stream' ? 'sse' : 'ndjson';
  throw new HalodError('not-acceptable', 'subscribe supports text/event-stream and application/x-ndjson');
}

/**
 * Redirects the reader if another node should serve it, and returns whether it did.
 * @throws HalodError `too-many` if no node has capacity for the reader
 */
function tryRedirect(reader: Reader, context: SubscribeContext): boolean {
  const { request, response, target, access, channels } = reader;
  const { balance } = context.core;
  // an EventSource would keep the other node's URL forever, so only a busy node redirects it
  const redirectRuleOfClient = isEventSource(request) ? 'if-busy' : 'freely';
  const redirectRule = mustRelay(reader, context) ? 'never' : redirectRuleOfClient;
  const home = balance.place({ user: access.user, channel: channels[0] ?? '', leaves: redirectRule });
  if (home === 'here') return false;
  // an idle connection would use one of the file descriptors that are reserved for other nodes and the app
  if (balance.isFull) response.setHeader('connection', 'close');
  if (home === 'nowhere') throw balance.refusal();
  context.stats.clientsRedirected++;
  response.writeHead(307, {
    location: home.url.replace(/\/+$/, '') + target.path + searchWithToken(request, target, context),
    'cache-control': 'no-store',
    'content-length': 0,
  });
  response.end();
  return true;
}

/** Whether this node must serve the reader itself, even if another node is its home. */
function mustRelay(reader: Reader, context: SubscribeContext): boolean {
  return context.options.relay || isSet(reader.target.query, 'relay') || losesCredentials(reader, context);
}

/**
 * Whether a redirect would lose the reader's credentials. Only a token is moved into the new URL, and only if nodes
 * require tokens.
 */
function losesCredentials(
  { request: { headers }, access }: Reader,
  { authenticator, authorizer }: SubscribeContext,
): boolean {
  // a page of another origin must not send cookies after a redirect, even if it has none yet
  if (authorizer.authenticates) return (headers.authorization ?? headers.cookie ?? headers.origin) !== undefined;
  // losing the API key only matters if readers without it are restricted
  return access.grants.isApp === true && (!authenticator.isOpen || authorizer.authorizes);
}

/**
 * HTTP clients do not send the Authorization header to another origin, so the token is moved to the query. Browsers hide
 * the page's origin after a redirect, so the URL also gets a proof that this node has checked it.
 */
function searchWithToken(request: IncomingMessage, target: Target, context: SubscribeContext): string {
  const query = new URLSearchParams(target.query);
  const { bearer } = credentialsFrom(request, target.query);
  if (bearer !== '' && context.authenticator.acceptsTokens && !query.has('token')) query.set('token', bearer);
  const proof = context.origins.originProofFor(request);
  if (proof !== null) query.set(ORIGIN_PROOF_PARAMETER, proof);
  return query.size === 0 ? '' : `?${query}`;
}
