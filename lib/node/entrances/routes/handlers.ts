/** Answers the HTTP calls of clients, publishers and workers. */

import { plainError } from '../../../base/error-meanings.js';
import { HalodError, withSubcode } from '../../../base/errors.js';
import { frameBytesMaxOf, LIMITS } from '../../../base/limits.js';
import { publishForbidden, whyNowhere } from '../../../core/clients/access/refusal-reason.js';
import { presenceCost, rateError } from '../../../core/clients/session/request-costs.js';
import { historyAnswer } from '../../../core/delivery/history/history-answer.js';
import { viewerOf } from '../../../core/features/presence/types.js';
import { HistoryMessage, historyJson, readPublishBody } from '../../../wire/client/codec-json.js';
import type { PublishOutcome } from '../../../wire/messages.js';
import { historyPlace } from '../../../wire/position/after.js';
import { areInDebt } from '../../access/limits/quota.js';
import type { AdminLog } from '../../access/logs/admin-log.js';
import { allowReading, checkMayRead, type ReadingContext } from '../../access/reading.js';
import { type CoreAccess, readHistory, readPresence, readState } from '../../process/core-queries.js';
import { decoded, wholeNumber } from '../../process/net/target.js';
import type { PatternContext } from '../../services/patterns/pages.js';
import { deleteMessages, type PublishContext } from '../../services/publish.js';
import { hasWriter, recordHeartbeat, removeWriter } from '../../services/streams/writers.js';
import {
  afterFrom,
  announcedBytes,
  channelFrom,
  channelsFrom,
  deletionFrom,
  isSet,
  readBody,
  refuseBody,
} from '../http/request.js';
import { noSuchSocket, publishResultOf, sendError, sendJson } from '../http/respond.js';
import { agedSince, passIntake, publishAs, type StoringContext } from '../pipeline/requests.js';
import { mustRefuseAsStale } from '../pipeline/stale.js';
import { loadChoice, newerChoiceFor, removalsAmong } from './chosen-channels.js';
import { callGroups, type GroupCallContext } from './group-calls.js';
import { describeNode, describeUser, type HelloContext } from './hello.js';
import type { Call, UnidentifiedCall } from './incoming-call.js';
import { servePattern } from './patterns.js';
import { isLargeState, LARGE_STATES, stateJson } from './state.js';
import { longPoll, type Reader, type SubscribeContext, subscribe } from './subscribe.js';
import { parseSubscriptions } from './subscriptions.js';

export interface ChannelCallContext
  extends ReadingContext,
    StoringContext,
    PublishContext,
    SubscribeContext,
    PatternContext,
    GroupCallContext {
  readonly adminLog: AdminLog;
}

const OTHER_USER = 'the request has the login of another user than its author';

/** Answers once every message is stored or has failed. JSON data is passed on as the text that came in. */
export async function publish(call: Call, context: ChannelCallContext): Promise<void> {
  const { request, response, access, quotas } = call;
  const expectedUser = call.target.query.get('author') ?? access.user;
  if (expectedUser !== access.user) throw withSubcode('other-user', new HalodError('unauthorized', OTHER_USER));
  // refuse a client that may publish nowhere before its body is read, unless the app decides about each channel
  if (access.grants.publish.length === 0 && access.grants.decisions === undefined) {
    // `forbidden` if another token or a login could allow it
    const dependsOnUser = context.authenticator.acceptsTokens || context.authorizer.authenticates;
    const why = access.user === '' ? 'it is anonymous' : whyNowhere(access.grants, 'publish');
    const refusal = dependsOnUser
      ? new HalodError('forbidden', `this client may not publish: ${why}`)
      : withSubcode('needs-api-key', new HalodError('unauthorized', 'publishing needs the API key'));
    context.stats.publishesRefused++;
    context.userLog.onRefusal(access.user, 'publish', '', refusal);
    throw refusal;
  }
  const body = await readBody(request, quotas, frameBytesMaxOf(context.options));
  await passIntake(body, context);
  if (mustRefuseAsStale(call.arrivedAt, context)) throw plainError('copies');
  const { single, items, repeatedBytes = 0 } = readPublishBody(body, context.options.messageSize);
  // many requests may have been admitted before the first body was read, so check again, without this request's charge
  const bytes = announcedBytes(request) || Buffer.byteLength(body);
  if (quotas.some((quota) => quota.debtWithout(1, bytes) > 0)) throw new HalodError('too-many', 'too many messages');
  // the request itself already counted as one message
  for (const quota of quotas) quota.spend(items.length - 1, repeatedBytes);
  const aged = agedSince(call.arrivedAt, items, context);
  const outcomes = await new Promise<readonly PublishOutcome[]>((done) => publishAs(access, aged, context, done));
  const result = publishResultOf(single, outcomes);
  if (result instanceof HalodError) sendError(response, result);
  else sendJson(response, 200, result);
}

export async function stream(call: Call, context: ChannelCallContext): Promise<void> {
  if (call.target.query.has('match')) return readByPattern('subscribe', call, context);
  const reader = await readerOf(call, context);
  if (reader !== null) subscribe(reader, context);
}

/**
 * Ends a waiting request if a reload removes its API key. A request with a token needs no such check, because its wait
 * ends when the token expires.
 */
function endWhenKeyIsRemoved({ response, access }: Call, { expiry }: ChannelCallContext): void {
  const hasToken = access.grants.expiresAt !== Number.POSITIVE_INFINITY;
  if (hasToken) return;
  const bearer = { onTokenExpiry: () => void response.destroy() };
  expiry.add(bearer, access);
  response.once('close', () => expiry.delete(bearer));
}

export async function poll(call: Call, context: ChannelCallContext): Promise<void> {
  endWhenKeyIsRemoved(call, context);
  if (call.target.query.has('match')) return readByPattern('poll', call, context);
  const reader = await readerOf(call, context);
  const json = reader && (await longPoll(reader, context));
  if (json !== null) chargeAndSend(call, () => json);
}

export function helloNode({ response }: UnidentifiedCall, context: HelloContext): void {
  describeNode(response, context);
}

export function helloUser(call: Call, context: HelloContext): void {
  chargeAndSend(call, () => describeUser(call.request, call.access, context));
}

/** The client of a stream answers an event `ping`. */
export function pong({ response, target }: UnidentifiedCall, { streamPongs }: SubscribeContext): void {
  streamPongs.route(target.query.get('id') ?? '');
  sendJson(response, 200, '{}');
}

export async function history(call: Call, context: ChannelCallContext): Promise<void> {
  const { query } = call.target;
  if (query.has('match')) return readByPattern('history', call, context);
  const channel = await readableChannelOf(call, context);
  const limit = wholeNumber(query, 'limit', LIMITS.historyMessagesMax) ?? LIMITS.historyMessagesDefault;
  if (limit === 0) throw new HalodError('bad-request', 'limit must be a whole number from 1');
  const start = historyPlace({ after: afterFrom(query), before: query.get('before') ?? undefined });
  const writer = isSet(query, 'writer') && { hasWriter: await hasWriter(context, channel, call.quotas) };
  const result = await readHistory(context, channel, start, limit, call.quotas);
  // check again, because the client may have been kicked meanwhile
  checkMayRead(call.access, channel, context);
  sendJson(
    call.response,
    200,
    historyJson({ ...historyAnswer(result, (entry) => new HistoryMessage(entry)), ...writer }),
  );
}

export async function state(call: Call, context: ChannelCallContext): Promise<void> {
  if (call.target.query.has('match')) return readByPattern('state', call, context);
  const channel = await readableChannelOf(call, context);
  const values = await readState(context, channel, call.quotas);
  const answer = async (): Promise<void> => {
    const json = await stateJson(values);
    // check again, because the client may have been kicked meanwhile
    checkMayRead(call.access, channel, context);
    sendJson(call.response, 200, json);
  };
  await (isLargeState(values) ? LARGE_STATES.take(call.response, answer) : answer());
}

/** Deletes the message whose id follows the channel, or the whole history. */
export async function remove(call: Call, context: ChannelCallContext): Promise<void> {
  const { channel, id, as } = deletionFrom(call.rest, call.target.query);
  await refuseBody(call.request, 'name the message in the URL');
  const { socket } = call.request;
  const deletion = deleteMessages(context, channel, id, { as, connection: socket });
  const { copies } = await (id === null
    ? context.adminLog.track('delete-history', { channel }, socket, deletion)
    : context.adminLog.track('delete-message', { channel, id, ...(as && { user: as }) }, socket, deletion));
  chargeAndSend(call, () => JSON.stringify({ channel, id, copies }));
}

export async function writer(call: Call, context: ChannelCallContext): Promise<void> {
  const channel = channelFrom(call.rest, call.target.query);
  if (!context.core.permissions.mayPublish(call.access, channel)) {
    context.stats.publishesRefused++;
    throw publishForbidden(call.access, channel);
  }
  await (call.request.method === 'PUT' ? recordHeartbeat : removeWriter)(context, channel);
  chargeAndSend(call, () => '{}');
}

export async function presence(call: Call, context: ChannelCallContext): Promise<void> {
  const found = await readPresence(context, await readableChannelOf(call, context), viewerOf(call.access));
  chargeAndSend(call, () => JSON.stringify(found));
  for (const quota of call.quotas) quota.spend(presenceCost(found), 0);
}

export function locate(call: Call, { core }: CoreAccess): void {
  chargeAndSend(call, () => JSON.stringify(core.locate(channelFrom(call.rest, call.target.query))));
}

/** A client that the app identifies by a cookie does not know its user name, but needs it for its channel `@user`. */
export function user(call: Call): void {
  chargeAndSend(call, () => JSON.stringify({ user: call.access.user }));
}

export function cluster(call: Call, { core }: ChannelCallContext): void {
  chargeAndSend(call, () => JSON.stringify(core.cluster()));
}

export async function group(call: Call, context: ChannelCallContext): Promise<void> {
  const { response, rest, access } = call;
  endWhenKeyIsRemoved(call, context);
  sendJson(response, 200, await callGroups(context, access, rest, response));
}

export function deleteGroup(call: Call, context: ChannelCallContext): Promise<void> {
  const target = { group: decoded(call.rest ?? '', 'group') };
  return context.adminLog.track('delete-group', target, call.request.socket, group(call, context));
}

export function needsUpgrade({ target }: UnidentifiedCall): never {
  throw new HalodError('bad-request', `${target.path.slice(0, 200)} is for WebSockets`);
}

export function socketPacket({ request, response, target, rest, port }: UnidentifiedCall): void | Promise<void> {
  if (port.sockets === null) throw noSuchSocket(rest!);
  return port.sockets.onRequest({ request, name: rest!, query: target.query }, response);
}

/**
 * A request of a few bytes may ask for megabytes, so the answer counts towards the limits too. It is only created if the
 * caller is still within them, because hundreds of requests may have been accepted before the first was answered.
 */
function chargeAndSend({ response, quotas }: Call, makeJson: () => string, status = 200): void {
  if (areInDebt(quotas)) throw rateError();
  const json = makeJson();
  for (const quota of quotas) quota.spend(0, json.length);
  sendJson(response, status, json);
}

/** Reads which channels a stream or poll is for, and asks the app about them. Null if it has answered the request. */
async function readerOf(call: Call, context: ChannelCallContext): Promise<Reader | null> {
  const { request, response, target, access, quotas } = call;
  const body = request.method === 'POST' ? parseSubscriptions(await readBody(request, quotas), context) : undefined;
  const channels = body === undefined ? channelsFrom(target.query) : [...body.starts.keys()];
  // a long list of channels costs as much as the requests that would be needed to name them all in URLs
  const extraRequests = Math.floor(Math.max(0, channels.length - 1) / LIMITS.channelsPerStream);
  for (const quota of quotas) quota.spend(extraRequests, 0);
  await loadChoice(call);
  let newer: object | undefined = newerChoiceFor(call);
  if (body?.formerlyChosen.length) newer ??= await removalsAmong(body.formerlyChosen, access, context);
  if (newer === undefined) await allowReading(access, channels, context, () => !request.socket.writable);
  // a refresh may have come meanwhile
  newer ??= newerChoiceFor(call);
  if (newer === undefined) return { request, response, target, access, channels, body, keeper: call.port.keeper };
  chargeAndSend(call, () => JSON.stringify(newer), 202);
  return null;
}

function readByPattern(
  kind: Parameters<typeof servePattern>[0],
  call: Call,
  context: ChannelCallContext,
): Promise<void> {
  return servePattern(kind, { ...call, keeper: call.port.keeper }, context);
}

/** @throws HalodError `forbidden` */
async function readableChannelOf(
  { request, rest, target, access }: Call,
  context: ChannelCallContext,
): Promise<string> {
  const channel = channelFrom(rest, target.query);
  await allowReading(access, [channel], context, () => !request.socket.writable);
  return channel;
}
