/** Handles the HTTP calls: first the checks that all of them share, then a method for each. */

import type { IncomingMessage, ServerResponse } from 'node:http';
import type { Socket } from 'node:net';
import { historyAnswer } from '../../core/history/history-answer.js';
import { presenceCost, rateError } from '../../core/session/request-costs.js';
import { historyPlace } from '../../wire/after.js';
import { HistoryMessage, historyJson } from '../../wire/codec-client.js';
import { plainError } from '../../wire/error-meanings.js';
import { HalodError } from '../../wire/errors.js';
import { PEER_PATH } from '../../wire/handshake.js';
import { LIMITS } from '../../wire/limits.js';
import { checkNames } from '../../wire/nearest.js';
import { deleteMessages } from '../app/publish.js';
import type { Access } from '../auth/authenticator.js';
import { readHistory, readPresence, readState } from '../core-queries.js';
import { admitRequest, allowReading, checkMayRead } from '../gate/requests.js';
import { outlastsRefusals } from '../gate/stale.js';
import { Inspector } from '../inspection/inspector.js';
import { areInDebt, type Quota } from '../limits/quota.js';
import type { NodeContext } from '../node-context.js';
import type { SocketGateway } from '../sockets/gateway.js';
import { PendingAnswers } from '../transports/backlog.js';
import type { WebSocketDoor } from '../transports/websocket.js';
import { sendBackup } from './backup.js';
import { CALLS, type CallName, type CallSpec, COMMON_QUERY } from './calls.js';
import { StaticFiles } from './files.js';
import { callGroups } from './group-calls.js';
import { describeNode, describeUser } from './hello.js';
import { INSPECTION_CALLS, type InspectionCall } from './inspection-calls.js';
import { Metrics } from './metrics.js';
import { openApiOf } from './openapi.js';
import { servePattern } from './patterns.js';
import { publish } from './publish.js';
import {
  afterFrom,
  announcedBytes,
  channelFrom,
  channelsFrom,
  credentialsFrom,
  deletionFrom,
  readBody,
  readTarget,
  type Target,
  wholeNumber,
} from './request.js';
import {
  allowOrigin,
  connectionLimitError,
  noSuchSocket,
  sendError,
  sendErrorAndLinger,
  sendJson,
  sendPreflight,
} from './respond.js';
import { disconnect, kick, type RevocationCall, refresh, revoke } from './revocation-calls.js';
import { keepWhileAnswering, type SocketKeeper } from './sockets.js';
import { stateJson } from './state.js';
import { longPoll, type Reader, subscribe } from './subscribe.js';
import { parseSubscriptions } from './subscriptions.js';

interface Call {
  readonly request: IncomingMessage;
  readonly response: ServerResponse;
  readonly target: Target;
  /**
   * What follows the path of the route, still percent-encoded: a channel and, to delete one message, its id. Null for a route that
   * takes no channel in its path.
   */
  readonly rest: string | null;
  /** What to charge for the call. Empty until the caller is known, and for apps. */
  quotas: readonly Quota[];
}

type Handler = (call: Call) => void | Promise<void>;

interface Route {
  readonly spec: CallSpec;
  readonly handle: Handler;
}

/** `public`: all calls except those for operators, which another port serves. */
export type Scope = 'all' | 'public';

export class Router {
  readonly files: StaticFiles;
  readonly #context: NodeContext;
  readonly #scope: Scope;
  readonly #keeper: SocketKeeper;
  readonly #doors: readonly WebSocketDoor[];
  readonly #metrics: Metrics;
  /** By connection: the answers that the client has not read yet. */
  readonly #pending = new WeakMap<Socket, PendingAnswers>();
  /** By the path up to its first parameter, such as `/v1/history/`, then by method. */
  readonly #routes = new Map<string, Map<string, Route>>();

  constructor(
    context: NodeContext,
    scope: Scope,
    sockets: SocketGateway | null,
    keeper: SocketKeeper,
    doors: readonly WebSocketDoor[],
  ) {
    this.#doors = doors;
    this.#keeper = keeper;
    this.#context = context;
    this.#scope = scope;
    this.#metrics = new Metrics(context);
    this.files = new StaticFiles(context.options, scope === 'all');
    const remove: Handler = (call) => this.#delete(call);
    const group: Handler = (call) => this.#group(call);
    const handlers: Readonly<Record<CallName, Handler>> = {
      publish: (call) => this.#publish(call),
      subscribe: (call) => this.#subscribe(call),
      poll: (call) => this.#poll(call),
      subscribeByBody: (call) => this.#subscribe(call),
      pollByBody: (call) => this.#poll(call),
      history: (call) => this.#history(call),
      deleteHistory: remove,
      deleteMessage: remove,
      historyByQuery: (call) => this.#history(call),
      deleteByQuery: remove,
      state: (call) => this.#state(call),
      stateByQuery: (call) => this.#state(call),
      presenceByQuery: (call) => this.#presence(call),
      locateByQuery: (call) => this.#locate(call),
      presence: (call) => this.#presence(call),
      locate: (call) => this.#locate(call),
      user: (call) => this.#user(call),
      cluster: (call) => this.#cluster(call),
      sources: (call) => this.#sources(call),
      groups: group,
      groupInfo: group,
      putGroup: group,
      deleteGroup: group,
      nextOfGroup: group,
      ackOfGroup: group,
      channels: (call) => this.#inspect(call, INSPECTION_CALLS.channels),
      channelInfo: (call) => this.#inspect(call, INSPECTION_CALLS.channelInfo),
      users: (call) => this.#inspect(call, INSPECTION_CALLS.users),
      userInfo: (call) => this.#inspect(call, INSPECTION_CALLS.userInfo),
      why: (call) => this.#inspect(call, INSPECTION_CALLS.why),
      trends: (call) => this.#inspect(call, INSPECTION_CALLS.trends),
      backup: (call) => this.#backup(call),
      drain: (call) => this.#drain(call),
      disconnect: (call) => this.#revoke(call, disconnect),
      kick: (call) => this.#revoke(call, kick),
      revoke: (call) => this.#revoke(call, revoke),
      refresh: (call) => this.#revoke(call, refresh),
      socket: ({ target }) => {
        throw new HalodError('bad-request', `${target.path.slice(0, 200)} is for WebSockets`);
      },
      socketPacket: ({ request, response, target, rest }) => {
        if (sockets === null) throw noSuchSocket(rest!);
        return sockets.onRequest({ request, name: rest!, query: target.query }, response);
      },
      openapi: ({ response }) => sendJson(response, 200, JSON.stringify(openApiOf(context.url))),
      live: ({ response }) => sendJson(response, 200, '{"live":true}'),
      ready: (call) => this.#ready(call),
      metrics: (call) => this.#renderMetrics(call),
    };
    for (const [name, spec] of Object.entries<CallSpec>(CALLS)) {
      const path = spec.path.replace(/\{.*/, '');
      const methods = this.#routes.get(path) ?? new Map<string, Route>();
      this.#routes.set(path, methods.set(spec.method, { spec, handle: handlers[name as CallName] }));
    }
  }

  /** `isAdmitted`: the node has room for this connection. */
  handle(request: IncomingMessage, response: ServerResponse, isAdmitted: boolean): void {
    // if the process was suspended for long, the request may be too old to handle
    if (this.#context.wasStalled()) return void request.destroy();
    this.#context.stats.httpRequests++;
    const { boundary } = this.#context;
    this.#route(request, response, isAdmitted)
      .catch((error: unknown) => this.#refuse(response, boundary.handleError(error)))
      .then(() => this.#trackBacklog(response))
      .catch((error: unknown) => {
        boundary.handleError(error);
        response.destroy();
      });
  }

  #refuse(response: ServerResponse, refusal: HalodError): void {
    this.#context.stats.httpErrors++;
    if (response.req.complete || response.headersSent) return sendError(response, refusal);
    // close the connection instead of reading all the rest of a refused body
    response.setHeader('connection', 'close');
    if (refusal.code === 'too-large') sendErrorAndLinger(response, refusal);
    else sendError(response, refusal);
  }

  /** Counts the unread part of this answer towards the memory limit for slow clients. */
  #trackBacklog(response: ServerResponse): void {
    const { socket } = response.req;
    if (response.writableLength === 0 || !response.writableEnded || socket.destroyed) return;
    const { backlog } = this.#context;
    let pending = this.#pending.get(socket);
    if (pending === undefined) {
      pending = new PendingAnswers(socket);
      this.#pending.set(socket, pending);
      // listen on the socket, because a response gets no event if the connection ends during an earlier one
      socket.once('close', () => backlog.delete(pending!));
    }
    pending.add(response);
    backlog.update(pending);
  }

  async #route(request: IncomingMessage, response: ServerResponse, isAdmitted: boolean): Promise<void> {
    const { origins } = this.#context;
    origins.check(request);
    const { origin } = request.headers;
    if (origin !== undefined) allowOrigin(response, origin, origins.allowsCookies(request));
    if (!isAdmitted) throw connectionLimitError();
    if (request.method === 'OPTIONS') return sendPreflight(request, response);
    const target = readTarget(request.url ?? '/');
    const found = this.#findRoutes(target.path);
    if (found === undefined) return this.#serveOther(request, response, target);
    const { methods, rest } = found;
    const route = methods.get(request.method === 'HEAD' ? 'GET' : (request.method ?? ''));
    if (route === undefined) {
      const allowed = [...methods.keys()].join(', ');
      response.setHeader('allow', allowed);
      throw new HalodError('method-not-allowed', `${target.path} takes ${allowed}`);
    }
    const { method, operator, path, query = [] } = route.spec;
    if (operator && this.#scope === 'public') {
      throw new HalodError('not-found', `${path} is only served at the admin port of this node (--admin-port)`);
    }
    // a DELETE refuses every unknown parameter, because ignoring one could delete too much
    const check = method === 'DELETE' ? checkNames : this.#context.mistakes.checkNames;
    // monitoring tools may add parameters of their own to other paths, such as /metrics
    if (path.startsWith('/v1/')) check('query parameter', [...target.query.keys()], [...query, ...COMMON_QUERY]);
    return route.handle({ request, response, target, rest, quotas: [] });
  }

  #findRoutes(path: string): { methods: ReadonlyMap<string, Route>; rest: string | null } | undefined {
    const exact = this.#routes.get(path);
    if (exact !== undefined) return { methods: exact, rest: path.endsWith('/') ? '' : null };
    // in /v1/history/… the channel is everything after the first two segments, so skip `/v1/` and find the next slash
    const slash = path.indexOf('/', '/v1/'.length);
    const methods = slash < 0 ? undefined : this.#routes.get(path.slice(0, slash + 1));
    return methods === undefined ? undefined : { methods, rest: path.slice(slash + 1) };
  }

  /** A path that is not one of halod's calls may belong to a door, or be that of a file. */
  async #serveOther(request: IncomingMessage, response: ServerResponse, target: Target): Promise<void> {
    if (target.path === PEER_PATH || this.#doors.some(({ path }) => path === target.path))
      throw new HalodError('bad-request', `${target.path} is for WebSockets`);
    for (const door of this.#doors) {
      const served = door.serve?.(response, target, this.#context, this.#keeper);
      if (served !== undefined) return served;
    }
    const isRead = request.method === 'GET' || request.method === 'HEAD';
    if (isRead && (await this.files.send(target, response))) return;
    throw new HalodError('not-found', `there is nothing at ${target.path.slice(0, 200)}`);
  }

  /** Identifies the caller, and charges the request to its quotas. `bytes` is the size of the body. @throws HalodError */
  async #admit(call: Call, bytes = 0): Promise<Access> {
    const credentials = credentialsFrom(call.request, call.target.query);
    if (this.#context.authenticator.isApiKey(credentials.bearer)) keepWhileAnswering(this.#keeper, call.response);
    const { access, quotas } = await admitRequest(call.request, credentials, bytes, this.#context);
    call.quotas = quotas;
    return access;
  }

  /**
   * A request of a few bytes may ask for megabytes, so the answer counts towards the limits too. It is only created if the
   * caller is still within them, because hundreds of requests may have been accepted before the first was answered.
   */
  #answer({ response, quotas }: Call, makeJson: () => string): void {
    if (areInDebt(quotas)) throw rateError();
    const json = makeJson();
    for (const quota of quotas) quota.spend(0, json.length);
    sendJson(response, 200, json);
  }

  async #publish(call: Call): Promise<void> {
    const { request, response } = call;
    const context = this.#context;
    const arrivedAt = context.now();
    const access = await this.#admit(call, announcedBytes(request));
    if ((call.target.query.get('author') ?? access.user) !== access.user)
      throw new HalodError('unauthorized', 'the request has the login of another user than its author');
    // refuse a client that may publish nowhere before its body is read, unless the app decides about each channel
    if (access.grants.publish.length === 0 && access.grants.decisions === undefined) {
      // `forbidden` if another token or a login could allow it
      const dependsOnUser = context.authenticator.requiresTokens || context.gate.authenticates;
      const why = access.user === '' ? 'it is anonymous' : 'its token allows that for no channel';
      if (dependsOnUser) throw new HalodError('forbidden', `this client may not publish: ${why}`);
      throw new HalodError('unauthorized', 'publishing needs the API key');
    }
    const body = await readBody(request, call.quotas);
    if (outlastsRefusals(arrivedAt, context)) throw plainError('copies');
    publish(body, access, call.quotas, response, context);
  }

  async #subscribe(call: Call): Promise<void> {
    // a stream cannot answer a HEAD request
    if (call.request.method === 'HEAD') {
      call.response.setHeader('allow', 'GET, POST');
      throw new HalodError('method-not-allowed', `${call.target.path} takes GET, POST`);
    }
    if (call.target.query.has('hello')) return this.#hello(call);
    if (call.target.query.has('match')) return this.#pattern('subscribe', call);
    subscribe(await this.#admitReader(call), this.#context);
  }

  async #poll(call: Call): Promise<void> {
    if (call.target.query.has('hello')) return this.#hello(call);
    if (call.target.query.has('match')) return this.#pattern('poll', call);
    const json = await longPoll(await this.#admitReader(call), this.#context);
    if (json !== null) this.#answer(call, () => json);
  }

  async #hello(call: Call): Promise<void> {
    const question = call.target.query.get('hello');
    if (question === 'node') return describeNode(call.response, this.#context);
    if (question !== 'user') throw new HalodError('bad-request', 'hello must be node or user');
    const access = await this.#admit(call);
    this.#answer(call, () => describeUser(call.request, access, this.#context));
  }

  /** Reads which channels a stream or poll is for, and asks the app about them. @throws HalodError */
  async #admitReader(call: Call): Promise<Reader> {
    const { request, response, target } = call;
    const hasBody = request.method === 'POST';
    const access = await this.#admit(call, hasBody ? announcedBytes(request) : 0);
    const body = hasBody ? parseSubscriptions(await readBody(request, call.quotas), this.#context) : undefined;
    const channels = body === undefined ? channelsFrom(target.query) : [...body.starts.keys()];
    // a long list of channels costs as much as the requests that would be needed to name them all in URLs
    for (const quota of call.quotas)
      quota.spend(Math.floor(Math.max(0, channels.length - 1) / LIMITS.channelsPerStream), 0);
    await allowReading(access, channels, this.#context);
    return { request, response, target, access, channels, body, keeper: this.#keeper };
  }

  async #pattern(kind: Parameters<typeof servePattern>[0], call: Call): Promise<void> {
    const access = await this.#admit(call);
    await servePattern(kind, { ...call, access, keeper: this.#keeper }, this.#context);
  }

  async #history(call: Call): Promise<void> {
    if (call.target.query.has('match')) return this.#pattern('history', call);
    const access = await this.#admit(call);
    const channel = await this.#authorizeChannel(call, access);
    const limit = wholeNumber(call.target.query, 'limit', LIMITS.historyMessagesMax) ?? LIMITS.historyMessagesDefault;
    if (limit === 0) throw new HalodError('bad-request', 'limit must be a whole number from 1');
    const place = historyPlace({
      after: afterFrom(call.target.query),
      before: call.target.query.get('before') ?? undefined,
    });
    const result = await readHistory(this.#context, channel, place, limit, call.quotas);
    // check again, because the client may have been kicked meanwhile
    checkMayRead(access, channel, this.#context);
    sendJson(call.response, 200, historyJson(historyAnswer(result, (entry) => new HistoryMessage(entry))));
  }

  async #state(call: Call): Promise<void> {
    if (call.target.query.has('match')) return this.#pattern('state', call);
    const access = await this.#admit(call);
    const channel = await this.#authorizeChannel(call, access);
    const json = await stateJson(await readState(this.#context, channel, call.quotas));
    // check again, because the client may have been kicked meanwhile
    checkMayRead(access, channel, this.#context);
    sendJson(call.response, 200, json);
  }

  /** Deletes the message whose id follows the channel, or the whole history. */
  async #delete(call: Call): Promise<void> {
    this.#context.authenticator.requireApp(await this.#admit(call));
    const { channel, id } = deletionFrom(call.rest, call.target.query);
    // a body such as {"id":"a"} would be ignored, and the whole history deleted
    const { headers } = call.request;
    const hasBody = Number(headers['content-length']) > 0 || headers['transfer-encoding'] !== undefined;
    if (hasBody && !/^\s*(?:\{\s*\}|null)?\s*$/.test(await readBody(call.request)))
      throw new HalodError('bad-request', 'DELETE takes no body; name the message in the URL');
    const { copies } = await deleteMessages(this.#context, channel, id, call.request.socket);
    this.#answer(call, () => JSON.stringify({ channel, id, copies }));
  }

  async #presence(call: Call): Promise<void> {
    const presence = await readPresence(this.#context, await this.#authorizeChannel(call, await this.#admit(call)));
    this.#answer(call, () => JSON.stringify(presence));
    for (const quota of call.quotas) quota.spend(presenceCost(presence), 0);
  }

  async #locate(call: Call): Promise<void> {
    await this.#admit(call);
    this.#answer(call, () => JSON.stringify(this.#context.core.locate(channelFrom(call.rest, call.target.query))));
  }

  /** A client that the app identifies by a cookie does not know its user name, but needs it for its channel `@user`. */
  async #user(call: Call): Promise<void> {
    const { user } = await this.#admit(call);
    this.#answer(call, () => JSON.stringify({ user }));
  }

  async #cluster(call: Call): Promise<void> {
    const access = await this.#admit(call);
    // a client with a valid token may see the nodes; if clients need no token, only apps may
    if (!this.#context.authenticator.requiresTokens) this.#context.authenticator.requireApp(access);
    this.#answer(call, () => JSON.stringify(this.#context.core.cluster()));
  }

  async #sources(call: Call): Promise<void> {
    this.#context.authenticator.requireApp(await this.#admit(call));
    sendJson(call.response, 200, JSON.stringify({ sources: (await this.#context.sources?.list()) ?? [] }));
  }

  async #inspect(call: Call, ask: InspectionCall): Promise<void> {
    this.#context.authenticator.requireApp(await this.#admit(call));
    sendJson(call.response, 200, JSON.stringify(await ask(new Inspector(this.#context), call.target.query, call.rest)));
  }

  async #group(call: Call): Promise<void> {
    this.#context.authenticator.requireApp(await this.#admit(call));
    sendJson(call.response, 200, await callGroups(this.#context.groups, call.rest, call.response));
  }

  async #backup(call: Call): Promise<void> {
    this.#context.authenticator.requireApp(await this.#admit(call));
    await sendBackup(call.response, this.#context);
  }

  async #drain(call: Call): Promise<void> {
    this.#context.authenticator.requireApp(await this.#admit(call));
    const { request, response } = call;
    const json = JSON.stringify({ draining: true, id: this.#context.core.id });
    if (request.headers['halod-wait'] === undefined) {
      sendJson(response, 202, json);
      return this.#context.drainAndStop();
    }
    // the caller gets the same JSON now, but the end of the answer only when a new process could take the place of this one
    request.socket.setTimeout(0);
    response.writeHead(202, { 'content-type': 'application/json', 'x-accel-buffering': 'no' }).write(`${json}\n`);
    this.#context.drainAndStop(() => response.end());
  }

  async #revoke(call: Call, act: RevocationCall): Promise<void> {
    this.#context.authenticator.requireApp(await this.#admit(call));
    const result = await act(await readBody(call.request), this.#context.revoker);
    sendJson(call.response, 200, JSON.stringify(result));
  }

  #ready({ response }: Call): void {
    const { state } = this.#context.core;
    if (state === 'serving') return sendJson(response, 200, '{"ready":true}');
    throw plainError(state === 'draining' || state === 'left' ? 'draining' : 'starting');
  }

  async #renderMetrics(call: Call): Promise<void> {
    this.#context.authenticator.requireApp(await this.#admit(call));
    const { text, type } = await this.#metrics.render();
    call.response.writeHead(200, { 'content-type': type, 'cache-control': 'no-store' });
    call.response.end(text);
  }

  /** Returns the channel of the call. @throws HalodError `forbidden` if the caller may not read it */
  async #authorizeChannel(call: Call, access: Access): Promise<string> {
    const channel = channelFrom(call.rest, call.target.query);
    await allowReading(access, [channel], this.#context);
    return channel;
  }
}
