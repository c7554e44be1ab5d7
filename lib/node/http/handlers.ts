/** Answers the HTTP calls. A handler runs only for the callers that routes.ts allows, and throws a HalodError to refuse. */

import type { IncomingMessage, ServerResponse } from 'node:http';
import { plainError } from '../../base/error-meanings.js';
import { HalodError } from '../../base/errors.js';
import { LIMITS } from '../../base/limits.js';
import { checkNames } from '../../base/nearest.js';
import { publishForbidden } from '../../core/clients/access/refusal-reason.js';
import { presenceCost, rateError } from '../../core/clients/session/request-costs.js';
import { historyAnswer } from '../../core/delivery/history/history-answer.js';
import { HistoryMessage, historyJson, readPublishBody } from '../../wire/client/codec-json.js';
import type { PublishOutcome } from '../../wire/messages.js';
import { historyPlace } from '../../wire/position/after.js';
import { deleteMessages } from '../app/publish.js';
import type { Access } from '../auth/authenticator.js';
import { readHistory, readPresence, readState } from '../core-queries.js';
import { Inspector } from '../inspection/inspector.js';
import { areInDebt, type Quota } from '../limits/quota.js';
import type { NodeContext } from '../node-context.js';
import { agedSince, allowReading, checkMayRead, passIntake, publishAs } from '../pipeline/requests.js';
import { mustRefuseAsStale } from '../pipeline/stale.js';
import type { SocketGateway } from '../sockets/gateway.js';
import { recordHeartbeat, removeWriter } from '../streams/writers.js';
import { sendBackup } from './backup.js';
import { callGroups } from './group-calls.js';
import { describeNode, describeUser } from './hello.js';
import type { InspectionCall } from './inspection-calls.js';
import type { Metrics } from './metrics.js';
import { openApiOf } from './openapi.js';
import { servePattern } from './patterns.js';
import {
  afterFrom,
  announcedBytes,
  channelFrom,
  channelsFrom,
  decoded,
  deletionFrom,
  parseObject,
  readBody,
  type Target,
  wholeNumber,
} from './request.js';
import { noSuchSocket, publishResultOf, sendError, sendJson } from './respond.js';
import { REVOCATION_CALLS } from './revocation-calls.js';
import type { SocketKeeper } from './sockets.js';
import { stateJson } from './state.js';
import { longPoll, type Reader, subscribe } from './subscribe.js';
import { parseSubscriptions } from './subscriptions.js';

/** What belongs to the port at which a call has arrived. */
export interface PortParts {
  readonly keeper: SocketKeeper;
  readonly metrics: Metrics;
  readonly sockets: SocketGateway | null;
}

export interface UnidentifiedCall {
  readonly request: IncomingMessage;
  readonly response: ServerResponse;
  readonly target: Target;
  /** The parameters in the path, still percent-encoded: `a/7` in `/v1/history/a/7`. Null if the route has none. */
  readonly rest: string | null;
  readonly arrivedAt: number;
  readonly port: PortParts;
}

export interface Call extends UnidentifiedCall {
  readonly access: Access;
  /** What to charge for the call. Empty for apps. */
  readonly quotas: readonly Quota[];
}

export type Handler<Given = Call> = (call: Given, context: NodeContext) => void | Promise<void>;

/** Answers once every message is stored or has failed. JSON data is passed on as the text that came in. */
export async function publish(call: Call, context: NodeContext): Promise<void> {
  const { request, response, access, quotas } = call;
  const expectedUser = call.target.query.get('author') ?? access.user;
  if (expectedUser !== access.user)
    throw new HalodError('unauthorized', 'the request has the login of another user than its author');
  // refuse a client that may publish nowhere before its body is read, unless the app decides about each channel
  if (access.grants.publish.length === 0 && access.grants.decisions === undefined) {
    // `forbidden` if another token or a login could allow it
    const dependsOnUser = context.authenticator.requiresTokens || context.authorizer.authenticates;
    const why = access.user === '' ? 'it is anonymous' : 'its token allows that for no channel';
    const refusal = dependsOnUser
      ? new HalodError('forbidden', `this client may not publish: ${why}`)
      : new HalodError('unauthorized', 'publishing needs the API key');
    context.stats.publishesRefused++;
    context.userLog.onRefusal(access.user, 'publish', '', refusal);
    throw refusal;
  }
  const body = await readBody(request, quotas);
  await passIntake(body, context);
  if (mustRefuseAsStale(call.arrivedAt, context)) throw plainError('copies');
  const { single, items, repeatedBytes = 0 } = readPublishBody(body, context.mistakes.checkNames);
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

export async function stream(call: Call, context: NodeContext): Promise<void> {
  if (call.target.query.has('match')) return readByPattern('subscribe', call, context);
  subscribe(await readerOf(call, context), context);
}

/**
 * Ends a waiting request if a reload removes its API key. A request with a token needs no such check, because its wait
 * ends when the token expires.
 */
function endWhenKeyIsRemoved({ response, access }: Call, { expiry }: NodeContext): void {
  const hasToken = access.grants.expiresAt !== Number.POSITIVE_INFINITY;
  if (hasToken) return;
  const bearer = { onTokenExpiry: () => void response.destroy() };
  expiry.add(bearer, access);
  response.once('close', () => expiry.delete(bearer));
}

export async function poll(call: Call, context: NodeContext): Promise<void> {
  endWhenKeyIsRemoved(call, context);
  if (call.target.query.has('match')) return readByPattern('poll', call, context);
  const json = await longPoll(await readerOf(call, context), context);
  if (json !== null) chargeAndSend(call, () => json);
}

export function helloNode({ response }: UnidentifiedCall, context: NodeContext): void {
  describeNode(response, context);
}

export function helloUser(call: Call, context: NodeContext): void {
  chargeAndSend(call, () => describeUser(call.request, call.access, context));
}

export async function history(call: Call, context: NodeContext): Promise<void> {
  const { query } = call.target;
  if (query.has('match')) return readByPattern('history', call, context);
  const channel = await readableChannelOf(call, context);
  const limit = wholeNumber(query, 'limit', LIMITS.historyMessagesMax) ?? LIMITS.historyMessagesDefault;
  if (limit === 0) throw new HalodError('bad-request', 'limit must be a whole number from 1');
  const start = historyPlace({ after: afterFrom(query), before: query.get('before') ?? undefined });
  const result = await readHistory(context, channel, start, limit, call.quotas);
  // check again, because the client may have been kicked meanwhile
  checkMayRead(call.access, channel, context);
  sendJson(call.response, 200, historyJson(historyAnswer(result, (entry) => new HistoryMessage(entry))));
}

export async function state(call: Call, context: NodeContext): Promise<void> {
  if (call.target.query.has('match')) return readByPattern('state', call, context);
  const channel = await readableChannelOf(call, context);
  const json = await stateJson(await readState(context, channel, call.quotas));
  // check again, because the client may have been kicked meanwhile
  checkMayRead(call.access, channel, context);
  sendJson(call.response, 200, json);
}

/** Deletes the message whose id follows the channel, or the whole history. */
export async function remove(call: Call, context: NodeContext): Promise<void> {
  const { channel, id } = deletionFrom(call.rest, call.target.query);
  // a body such as {"id":"a"} would be ignored, and the whole history deleted
  const { headers } = call.request;
  const hasBody = Number(headers['content-length']) > 0 || headers['transfer-encoding'] !== undefined;
  if (hasBody && !/^\s*(?:\{\s*\}|null)?\s*$/.test(await readBody(call.request)))
    throw new HalodError('bad-request', 'DELETE takes no body; name the message in the URL');
  const { socket } = call.request;
  const deletion = deleteMessages(context, channel, id, socket);
  const { copies } = await (id === null
    ? context.adminLog.track('delete-history', { channel }, socket, deletion)
    : context.adminLog.track('delete-message', { channel, id }, socket, deletion));
  chargeAndSend(call, () => JSON.stringify({ channel, id, copies }));
}

export async function writer(call: Call, context: NodeContext): Promise<void> {
  const channel = channelFrom(call.rest, call.target.query);
  if (!context.core.permissions.mayPublish(call.access, channel)) {
    context.stats.publishesRefused++;
    throw publishForbidden(call.access, channel);
  }
  await (call.request.method === 'PUT' ? recordHeartbeat : removeWriter)(context, channel);
  chargeAndSend(call, () => '{}');
}

export async function presence(call: Call, context: NodeContext): Promise<void> {
  const found = await readPresence(context, await readableChannelOf(call, context));
  chargeAndSend(call, () => JSON.stringify(found));
  for (const quota of call.quotas) quota.spend(presenceCost(found), 0);
}

export function locate(call: Call, { core }: NodeContext): void {
  chargeAndSend(call, () => JSON.stringify(core.locate(channelFrom(call.rest, call.target.query))));
}

/** A client that the app identifies by a cookie does not know its user name, but needs it for its channel `@user`. */
export function user(call: Call): void {
  chargeAndSend(call, () => JSON.stringify({ user: call.access.user }));
}

export function cluster(call: Call, { core }: NodeContext): void {
  chargeAndSend(call, () => JSON.stringify(core.cluster()));
}

export async function sources({ response }: Call, context: NodeContext): Promise<void> {
  sendJson(response, 200, JSON.stringify({ sources: (await context.sources?.list()) ?? [] }));
}

export function inspecting(ask: InspectionCall): Handler {
  return async ({ response, target, rest }, context) =>
    sendJson(response, 200, JSON.stringify(await ask(new Inspector(context), target.query, rest)));
}

export async function group(call: Call, context: NodeContext): Promise<void> {
  const { response, rest, access } = call;
  endWhenKeyIsRemoved(call, context);
  sendJson(response, 200, await callGroups(context, access, rest, response));
}

export function deleteGroup(call: Call, context: NodeContext): Promise<void> {
  const target = { group: decoded(call.rest ?? '', 'group') };
  return context.adminLog.track('delete-group', target, call.request.socket, group(call, context));
}

export async function backup({ request, response }: Call, context: NodeContext): Promise<void> {
  context.adminLog.onBackup(request.socket, request.headers['halod-backup-id']?.toString(), performance.now());
  await sendBackup(response, context);
}

export function drain({ request, response }: Call, context: NodeContext): void {
  context.adminLog.onBegin('drain', request.socket);
  const json = JSON.stringify({ draining: true, id: context.core.id });
  if (request.headers['halod-wait'] === undefined) {
    sendJson(response, 202, json);
    return context.drainAndStop();
  }
  // with `halod-wait`, the answer only ends when the ports and --data are free for a new process
  request.socket.setTimeout(0);
  response.writeHead(202, { 'content-type': 'application/json', 'x-accel-buffering': 'no' }).write(`${json}\n`);
  context.drainAndStop(() => response.end());
}

export function revoking(action: keyof typeof REVOCATION_CALLS): Handler {
  const { fields, run } = REVOCATION_CALLS[action];
  return async ({ request, response }, { revoker, adminLog }) => {
    const target = parseObject(await readBody(request));
    checkNames('field', Object.keys(target), fields);
    sendJson(response, 200, JSON.stringify(await adminLog.track(action, target, request.socket, run(target, revoker))));
  };
}

export function needsUpgrade({ target }: UnidentifiedCall): never {
  throw new HalodError('bad-request', `${target.path.slice(0, 200)} is for WebSockets`);
}

export function socketPacket({ request, response, target, rest, port }: UnidentifiedCall): void | Promise<void> {
  if (port.sockets === null) throw noSuchSocket(rest!);
  return port.sockets.onRequest({ request, name: rest!, query: target.query }, response);
}

export function openApi({ response }: UnidentifiedCall, { url }: NodeContext): void {
  sendJson(response, 200, JSON.stringify(openApiOf(url)));
}

export function live({ response }: UnidentifiedCall): void {
  sendJson(response, 200, '{"live":true}');
}

export function ready({ response }: UnidentifiedCall, { core }: NodeContext): void {
  const { state, channels } = core;
  if (state !== 'serving') throw plainError(state === 'draining' || state === 'left' ? 'draining' : 'starting');
  if (channels.health.shouldLeaveBalancer) throw channels.health.outage;
  sendJson(response, 200, '{"ready":true}');
}

export async function metrics({ response, port }: Call): Promise<void> {
  const { text, type } = await port.metrics.render();
  response.writeHead(200, { 'content-type': type, 'cache-control': 'no-store' }).end(text);
}

/**
 * A request of a few bytes may ask for megabytes, so the answer counts towards the limits too. It is only created if the
 * caller is still within them, because hundreds of requests may have been accepted before the first was answered.
 */
function chargeAndSend({ response, quotas }: Call, makeJson: () => string): void {
  if (areInDebt(quotas)) throw rateError();
  const json = makeJson();
  for (const quota of quotas) quota.spend(0, json.length);
  sendJson(response, 200, json);
}

/** Reads which channels a stream or poll is for, and asks the app about them. */
async function readerOf(call: Call, context: NodeContext): Promise<Reader> {
  const { request, response, target, access, quotas } = call;
  const body = request.method === 'POST' ? parseSubscriptions(await readBody(request, quotas), context) : undefined;
  const channels = body === undefined ? channelsFrom(target.query) : [...body.starts.keys()];
  // a long list of channels costs as much as the requests that would be needed to name them all in URLs
  const extraRequests = Math.floor(Math.max(0, channels.length - 1) / LIMITS.channelsPerStream);
  for (const quota of quotas) quota.spend(extraRequests, 0);
  await allowReading(access, channels, context);
  return { request, response, target, access, channels, body, keeper: call.port.keeper };
}

function readByPattern(kind: Parameters<typeof servePattern>[0], call: Call, context: NodeContext): Promise<void> {
  return servePattern(kind, { ...call, keeper: call.port.keeper }, context);
}

/** @throws HalodError `forbidden` */
async function readableChannelOf({ rest, target, access }: Call, context: NodeContext): Promise<string> {
  const channel = channelFrom(rest, target.query);
  await allowReading(access, [channel], context);
  return channel;
}
