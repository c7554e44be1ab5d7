/** The entry point for Centrifugo's client protocol and server API. A node loads this folder only with `--centrifugo`. */

import type { IncomingMessage } from 'node:http';
import type { Socket } from 'node:net';
import { plainError } from '../../../../base/error-meanings.js';
import { HalodError } from '../../../../base/errors.js';
import { frameBytesMaxOf, LIMITS } from '../../../../base/limits.js';
import { credentialsFrom } from '../../../access/auth/credentials.js';
import { keepWhileAnswering } from '../../connections/sockets.js';
import { allowLongPipeline } from '../../http/pipelining.js';
import { announcedBytes, readBody } from '../../http/request.js';
import { sendJson } from '../../http/respond.js';
import type { BodyBudget } from '../../pipeline/body-budget.js';
import { type AdmissionContext, admitRequest, passIntake } from '../../pipeline/requests.js';
import { mustRefuseAsStale } from '../../pipeline/stale.js';
import type { WebSocketProtocol } from '../../transports/websocket.js';
import { callApi } from './api/api.js';
import { CommandQueue } from './api/command-queue.js';
import { API_CALLERS } from './api/methods.js';
import type { ServerApiContext } from './api/publishing.js';
import { JSON_CODEC, PROTOBUF_CODEC } from './codecs.js';
import { CentrifugoConnection } from './connection.js';

const PROTOBUF = 'centrifuge-protobuf';
/** Older libraries post to `/api` itself, and name the method in the body. */
const API_PATH = /^\/api(?:\/(\w{1,64}))?$/;

/** The methods that may publish. Others do not wait at the intake. */
const PUBLISHING: ReadonlySet<string> = new Set(['', 'batch', 'broadcast', 'publish']);

/** The last call on each connection. As in Centrifugo, pipelined calls take effect in order. */
const lastCalls = new WeakMap<Socket, Promise<void>>();
/** A proxy may send the calls of several backends on one connection, so each queue serves only one key. */
const queues = new WeakMap<Socket, { readonly bearer: string; readonly queue: CommandQueue }>();

interface CentrifugoContext extends AdmissionContext, ServerApiContext {
  readonly bodies: { readonly ofApps: BodyBudget; readonly ofClients: BodyBudget };
}

export const CENTRIFUGO_PROTOCOL: WebSocketProtocol<CentrifugoContext> = {
  path: '/connection/websocket',
  subprotocols: [PROTOBUF, 'centrifuge-json'],

  admit(request, { query }, { core, authenticator }) {
    // these clients follow no redirect, so they have to try their address again
    if (core.state === 'draining') throw plainError('draining');
    if (core.balance.isFull) throw core.balance.refusal();
    // the Python client sends this header empty for JSON, which ws would refuse
    if (request.headers['sec-websocket-protocol'] === '') delete request.headers['sec-websocket-protocol'];
    const upgrade = {
      credentials: credentialsFrom(request, query),
      request: authenticator.requestToKeep(request),
    };
    const asksForProtobuf = (query.get('format') ?? query.get('cf_protocol')) === 'protobuf';
    return (opened) => {
      const codec = asksForProtobuf || opened.ws.protocol === PROTOBUF ? PROTOBUF_CODEC : JSON_CODEC;
      return new CentrifugoConnection(opened, codec, upgrade);
    };
  },

  serve(response, target, context, keeper) {
    const route = API_PATH.exec(target.path);
    if (route === null) return undefined;
    const { req: request } = response;
    if (request.method !== 'POST') {
      response.setHeader('allow', 'POST');
      throw new HalodError('method-not-allowed', `${target.path} takes POST`);
    }
    const bearer = apiKeyOf(request, target.query);
    const hasKey = context.authenticator.isApiKey(bearer);
    // an app's connection must not be closed to make room for another
    if (hasKey) keepWhileAnswering(keeper, response);
    if (hasKey || context.authenticator.trustsEveryone) allowLongPipeline(request.socket);
    const { socket } = request;
    const method = route[1] ?? '';
    const arrivedAt = context.now();
    const earlierCall = lastCalls.get(socket);
    // the next call waits only until this one is queued, and not for its answer
    let onQueued!: () => void;
    lastCalls.set(
      socket,
      new Promise((resolve) => {
        onQueued = resolve;
      }),
    );
    const respond = async (): Promise<void> => {
      await earlierCall;
      const credentials = { bearer, token: '', user: '', clientAgeMs: 0 };
      const { access } = await admitRequest(request, credentials, announcedBytes(request), context);
      context.authenticator.checkCaller(access, API_CALLERS);
      await context.bodies.ofApps.run(response, 'handled', async () => {
        // Centrifugo ignores the content type, so backends send arbitrary ones. The origin check still refuses
        // cross-site requests.
        delete request.headers['content-type'];
        const body = await readBody(
          request,
          [],
          hasKey ? LIMITS.serverApiBodyBytesMax : frameBytesMaxOf(context.options),
        );
        if (PUBLISHING.has(method)) {
          await passIntake(body, context);
          if (mustRefuseAsStale(arrivedAt, context)) throw plainError('copies');
        }
        if (queues.get(socket)?.bearer !== bearer)
          queues.set(socket, { bearer, queue: new CommandQueue({ access, context, socket }) });
        const answer = callApi(method, body, queues.get(socket)!.queue);
        onQueued();
        sendJson(response, 200, await answer);
      });
    };
    return respond().finally(onQueued);
  },
};

function apiKeyOf({ headers }: IncomingMessage, query: URLSearchParams): string {
  const authorization = headers.authorization ?? '';
  const scheme = /^(?:apikey|bearer) /i.exec(authorization)?.[0];
  const given = headers['x-api-key'] ?? (scheme && authorization.slice(scheme.length)) ?? query.get('api_key') ?? '';
  return String(given).trim();
}
