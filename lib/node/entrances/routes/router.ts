/** Finds the route of an HTTP call, makes the checks that all calls share, and admits only the callers that the route allows. */

import type { IncomingMessage, ServerResponse } from 'node:http';
import type { Socket } from 'node:net';
import { setTimeout as delay } from 'node:timers/promises';
import { HalodError } from '../../../base/errors.js';
import { checkForTypos } from '../../../base/misspelling.js';
import { checkNames } from '../../../base/nearest.js';
import { RateExceeded } from '../../../core/clients/session/request-costs.js';
import { PEER_PATH } from '../../../wire/peer/handshake.js';
import { type AllowedCallers, MissingRight } from '../../access/auth/callers.js';
import { credentialsFrom } from '../../access/auth/credentials.js';
import { refusalDelayMs } from '../../access/limits/intake.js';
import { readTarget, type Target } from '../../process/net/target.js';
import { PendingAnswers } from '../connections/backlog.js';
import { keepWhileAnswering, type SocketKeeper } from '../connections/sockets.js';
import { announcedBytes } from '../http/request.js';
import { allowOrigin, sendError, sendErrorAndLinger, sendPreflight } from '../http/respond.js';
import type { BodyBudget } from '../pipeline/body-budget.js';
import { type AdmissionContext, admitRequest } from '../pipeline/requests.js';
import type { SocketGateway } from '../sockets/gateway.js';
import type { WebSocketProtocol } from '../transports/websocket.js';
import { CALLS, type CallName, type CallSpec, COMMON_QUERY, queryOf } from './calls.js';
import { StaticFiles } from './files.js';
import type { Call, PortParts, UnidentifiedCall } from './incoming-call.js';
import { HELLO_ROUTES, type HttpRoute, isOpen, ROUTES, type RouteContext } from './routes.js';

// At the first scrape, prom-client changes an object like this one, which shares its hidden class with the results of
// iterators. V8 then discards all compiled code that has a `for…of`. It does so only once, so let it happen before clients come.
const counter = { value: 0, labels: {} };
counter.value++;

export interface RouterContext extends AdmissionContext, RouteContext {
  /** Apps have a budget of their own, which clients cannot use up. */
  readonly bodies: { readonly ofApps: BodyBudget; readonly ofClients: BodyBudget };
  wasStalled(): boolean;
}

/** `public`: all calls except those for operators, which another port serves. */
export type Scope = 'all' | 'public';

export type ServedProtocol = WebSocketProtocol<RouterContext>;

export class Router {
  readonly files: StaticFiles;
  readonly #context: RouterContext;
  readonly #scope: Scope;
  readonly #port: PortParts;
  readonly #protocols: readonly ServedProtocol[];
  readonly #unreadAnswers = new WeakMap<Socket, PendingAnswers>();
  /** By the path up to its first parameter, such as `/v1/history/`, then by method. */
  readonly #routes = new Map<string, Map<string, CallName>>();

  constructor(
    context: RouterContext,
    scope: Scope,
    sockets: SocketGateway | null,
    keeper: SocketKeeper,
    protocols: readonly ServedProtocol[],
  ) {
    this.#protocols = protocols;
    this.#context = context;
    this.#scope = scope;
    this.#port = { keeper, sockets, metrics: null };
    this.files = new StaticFiles(context.options, scope === 'all');
    for (const [name, spec] of Object.entries<CallSpec>(CALLS)) {
      const path = spec.path.replace(/\{.*/, '');
      const methods = this.#routes.get(path) ?? new Map<string, CallName>();
      this.#routes.set(path, methods.set(spec.method, name as CallName));
    }
  }

  handle(request: IncomingMessage, response: ServerResponse, hasRoom: boolean): void {
    // if the process was suspended for long, the request may be too old to handle
    if (this.#context.wasStalled()) return void request.destroy();
    this.#context.stats.httpRequests++;
    const { boundary } = this.#context;
    const arrivedAt = this.#context.now();
    this.#route(request, response, hasRoom, arrivedAt)
      .catch((error: unknown) => this.#refuse(response, boundary.handleError(error), arrivedAt))
      .then(() => this.#trackBacklog(response))
      .catch((error: unknown) => {
        boundary.handleError(error);
        response.destroy();
      });
  }

  async #refuse(response: ServerResponse, refusal: HalodError, arrivedAt: number): Promise<void> {
    this.#context.stats.httpErrors++;
    if (refusal instanceof MissingRight) this.#context.stats.refusedKeys++;
    if (refusal instanceof RateExceeded) this.#context.stats.refusedLimits++;
    const delayMs = refusalDelayMs(refusal, this.#context.now() - arrivedAt);
    if (delayMs > 0) await delay(delayMs);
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
    let pending = this.#unreadAnswers.get(socket);
    if (pending === undefined) {
      pending = new PendingAnswers(socket);
      this.#unreadAnswers.set(socket, pending);
      // listen on the socket, because a response gets no event if the connection ends during an earlier one
      socket.once('close', () => backlog.delete(pending!));
    }
    pending.add(response);
    backlog.update(pending);
  }

  async #route(request: IncomingMessage, response: ServerResponse, hasRoom: boolean, arrivedAt: number): Promise<void> {
    const { origins } = this.#context;
    origins.check(request);
    const { origin } = request.headers;
    if (origin !== undefined) allowOrigin(response, origin, origins.allowsCookies(request));
    if (!hasRoom) throw this.#context.core.balance.refusal();
    if (request.method === 'OPTIONS') return sendPreflight(request, response);
    const target = readTarget(request.url ?? '/');
    const found = this.#findRoutes(target.path);
    if (found === undefined) return this.#serveOther(request, response, target);
    const { methods, rest } = found;
    const name = methods.get(request.method === 'HEAD' ? 'GET' : (request.method ?? ''));
    if (name === undefined) {
      const allowed = [...methods.keys()].join(', ');
      response.setHeader('allow', allowed);
      throw new HalodError('method-not-allowed', `${target.path} takes ${allowed}`);
    }
    const spec: CallSpec = CALLS[name];
    const { operator, path, query = [] } = spec;
    if (operator && this.#scope === 'public') throw onlyAtAdminPort(path);
    // monitoring tools may add parameters of their own to other paths, such as /metrics
    if (path.startsWith('/v1/'))
      checkForTypos('query parameter', [...target.query.keys()], [...query, ...COMMON_QUERY]);
    const call = { request, response, target, rest, arrivedAt, port: this.#port };
    const route = routeOf(name, call);
    if (isOpen(route)) return route.handle(call, this.#context);
    const admitted = await this.#admit(call, route.allow);
    // a caller without the right learns that first
    if (spec.destroys) checkNames('query parameter', [...target.query.keys()], queryOf(spec));
    const { ofApps, ofClients } = this.#context.bodies;
    const bodies = admitted.access.grants.isApp ? ofApps : ofClients;
    // only a publish keeps its body in memory until it is answered, so other calls release their budget once the body is read
    return this.#context.authorizer.logins.during(admitted.access.grants.login, () =>
      bodies.run(call.response, name === 'publish' ? 'handled' : 'read', () => route.handle(admitted, this.#context)),
    );
  }

  #findRoutes(path: string): { methods: ReadonlyMap<string, CallName>; rest: string | null } | undefined {
    const exact = this.#routes.get(path);
    if (exact !== undefined) return { methods: exact, rest: path.endsWith('/') ? '' : null };
    // in /v1/history/… the channel is everything after the first two segments, so skip `/v1/` and find the next slash
    const slash = path.indexOf('/', '/v1/'.length);
    const methods = slash < 0 ? undefined : this.#routes.get(path.slice(0, slash + 1));
    return methods === undefined ? undefined : { methods, rest: path.slice(slash + 1) };
  }

  /** A path that is not one of halod's calls may belong to a protocol, or be that of a file. */
  async #serveOther(request: IncomingMessage, response: ServerResponse, target: Target): Promise<void> {
    if (target.path === PEER_PATH || this.#protocols.some(({ path }) => path === target.path))
      throw new HalodError('bad-request', `${target.path} is for WebSockets`);
    for (const protocol of this.#protocols) {
      const served = protocol.serve?.(response, target, this.#context, this.#port.keeper);
      if (served !== undefined) return served;
    }
    const isRead = request.method === 'GET' || request.method === 'HEAD';
    if (isRead && (await this.files.send(target, response))) return;
    const nothing = `there is nothing at ${target.path.slice(0, 200)}`;
    if (/^\/console(?:\/|$)/.test(target.path) && !this.#context.options.console)
      throw new HalodError(
        'not-found',
        `${nothing}, because the console is off; give createNode console: true, or start halod without --no-console`,
      );
    if (/^\/console\/?$/.test(target.path) && this.#scope === 'public') throw onlyAtAdminPort('/console');
    throw new HalodError('not-found', nothing);
  }

  /** Identifies the caller, and charges the request to its quotas. @throws HalodError unless it is one of `callers` */
  async #admit(call: UnidentifiedCall, callers: AllowedCallers): Promise<Call> {
    const { request, response, target, rest, arrivedAt, port } = call;
    const { authenticator } = this.#context;
    const given = credentialsFrom(request, target.query);
    // in an inspection call, `user` is the user to inspect, not the caller
    const user = callers.includes('inspect') ? '' : given.user;
    const credentials = { ...given, user, needsKey: !callers.includes('client') };
    if (authenticator.isApiKey(credentials.bearer)) keepWhileAnswering(port.keeper, response);
    const chargedBytes = request.method === 'POST' && callers.includes('client') ? announcedBytes(request) : 0;
    const { access, quotas } = await admitRequest(request, credentials, chargedBytes, this.#context);
    authenticator.checkCaller(access, callers);
    return { request, response, target, rest, arrivedAt, port, access, quotas };
  }
}

/** @throws HalodError */
function routeOf(name: CallName, { request, response, target }: UnidentifiedCall): HttpRoute {
  const { path } = CALLS[name];
  // a stream cannot answer a HEAD request
  if (path === CALLS.subscribe.path && request.method === 'HEAD') {
    response.setHeader('allow', 'GET, POST');
    throw new HalodError('method-not-allowed', `${path} takes GET, POST`);
  }
  const hello = path === CALLS.subscribe.path || path === CALLS.poll.path ? target.query.get('hello') : null;
  const route = hello === null ? ROUTES[name] : HELLO_ROUTES.get(hello);
  if (route === undefined) throw new HalodError('bad-request', 'hello must be node, user or pong');
  return route;
}

function onlyAtAdminPort(path: string): HalodError {
  return new HalodError(
    'not-found',
    `${path} is only served at the admin port of this node (--admin-port) (in createNode: adminPort)`,
  );
}
