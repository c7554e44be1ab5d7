/** For each HTTP call of calls.ts: who may make it, and its handler. The router checks the caller before it runs the handler. */
import { type AllowedCallers, API_KEY_ONLY, CONNECTING } from '../../access/auth/callers.js';
import type { CallName } from './calls.js';
import * as handlers from './handlers.js';
import type { Handler, UnidentifiedCall } from './incoming-call.js';
import { INSPECTION_CALLS } from './inspection-calls.js';
import * as operators from './operator-handlers.js';

export type RouteContext = handlers.ChannelCallContext & operators.OperatorContext;

/** A route whose caller the router does not identify. With `socket-rights`, entrances/sockets/rights.ts does that later. */
interface OpenRoute {
  readonly allow: 'anyone' | 'socket-rights';
  readonly handle: Handler<RouteContext, UnidentifiedCall>;
}

export type HttpRoute = OpenRoute | { readonly allow: AllowedCallers; readonly handle: Handler<RouteContext> };

export function isOpen(route: HttpRoute): route is OpenRoute {
  return typeof route.allow === 'string';
}

/** `client` is any admitted client; `read`, `inspect` and so on are rights of limited keys (access/auth/callers.ts). */
const READERS: AllowedCallers = ['client', 'read'];

export const ROUTES = {
  publish: { allow: ['client', 'publish'], handle: handlers.publish },
  putWriter: { allow: ['publish'], handle: handlers.writer },
  deleteWriter: { allow: ['publish'], handle: handlers.writer },
  subscribe: { allow: READERS, handle: handlers.stream },
  subscribeByBody: { allow: READERS, handle: handlers.stream },
  poll: { allow: READERS, handle: handlers.poll },
  pollByBody: { allow: READERS, handle: handlers.poll },
  history: { allow: READERS, handle: handlers.history },
  historyByQuery: { allow: READERS, handle: handlers.history },
  state: { allow: READERS, handle: handlers.state },
  stateByQuery: { allow: READERS, handle: handlers.state },
  presence: { allow: READERS, handle: handlers.presence },
  presenceByQuery: { allow: READERS, handle: handlers.presence },
  user: { allow: CONNECTING, handle: handlers.user },
  socket: { allow: 'anyone', handle: handlers.needsUpgrade },
  socketPacket: { allow: 'socket-rights', handle: handlers.socketPacket },

  groups: { allow: ['inspect'], handle: handlers.group },
  groupInfo: { allow: ['inspect', 'group'], handle: handlers.group },
  putGroup: { allow: ['group'], handle: handlers.group },
  nextOfGroup: { allow: ['group'], handle: handlers.group },
  renewOfGroup: { allow: ['group'], handle: handlers.group },
  ackOfGroup: { allow: ['group'], handle: handlers.group },
  retryOfGroup: { allow: ['group'], handle: handlers.group },
  deleteGroup: { allow: API_KEY_ONLY, handle: handlers.deleteGroup },

  // publishers and workers read the table to send straight to the owners
  cluster: { allow: ['token', 'metrics', 'inspect', 'publish', 'group'], handle: handlers.cluster },
  locate: { allow: ['client', 'metrics', 'inspect'], handle: handlers.locate },
  locateByQuery: { allow: ['client', 'metrics', 'inspect'], handle: handlers.locate },
  sources: { allow: ['metrics', 'inspect'], handle: operators.sources },
  metrics: { allow: ['metrics'], handle: operators.metrics },
  channels: { allow: ['inspect'], handle: operators.inspecting(INSPECTION_CALLS.channels) },
  channelInfo: { allow: ['inspect'], handle: operators.inspecting(INSPECTION_CALLS.channelInfo) },
  users: { allow: ['inspect'], handle: operators.inspecting(INSPECTION_CALLS.users) },
  userInfo: { allow: ['inspect'], handle: operators.inspecting(INSPECTION_CALLS.userInfo) },
  why: { allow: ['inspect'], handle: operators.inspecting(INSPECTION_CALLS.why) },
  trends: { allow: ['inspect'], handle: operators.inspecting(INSPECTION_CALLS.trends) },

  deleteHistory: { allow: API_KEY_ONLY, handle: handlers.remove },
  deleteMessage: { allow: API_KEY_ONLY, handle: handlers.remove },
  deleteByQuery: { allow: API_KEY_ONLY, handle: handlers.remove },
  backup: { allow: API_KEY_ONLY, handle: operators.backup },
  drain: { allow: API_KEY_ONLY, handle: operators.drain },
  forget: { allow: API_KEY_ONLY, handle: operators.forget },
  disconnect: { allow: API_KEY_ONLY, handle: operators.revoking('disconnect') },
  kick: { allow: API_KEY_ONLY, handle: operators.revoking('kick') },
  revoke: { allow: API_KEY_ONLY, handle: operators.revoking('revoke') },
  refresh: { allow: API_KEY_ONLY, handle: operators.revoking('refresh') },
  reauthenticate: { allow: API_KEY_ONLY, handle: operators.revoking('reauthenticate') },

  openapi: { allow: 'anyone', handle: operators.openApi },
  live: { allow: 'anyone', handle: operators.live },
  ready: { allow: 'anyone', handle: operators.ready },
} as const satisfies Record<CallName, HttpRoute>;

/** By the value of `?hello=`, which turns a stream or a poll into one of the questions of hello.ts, or the answer to a ping. */
export const HELLO_ROUTES: ReadonlyMap<string, HttpRoute> = new Map<string, HttpRoute>([
  ['node', { allow: 'anyone', handle: handlers.helloNode }],
  ['user', { allow: CONNECTING, handle: handlers.helloUser }],
  ['pong', { allow: 'anyone', handle: handlers.pong }],
]);
