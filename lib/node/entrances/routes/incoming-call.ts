/** What the router gives to the handler of an HTTP call. */
import type { IncomingMessage, ServerResponse } from 'node:http';
import type { Access } from '../../access/auth/authenticator.js';
import type { Quota } from '../../access/limits/quota.js';
import type { Target } from '../../process/net/target.js';
import type { SocketKeeper } from '../connections/sockets.js';
import type { SocketGateway } from '../sockets/gateway.js';
import type { Metrics } from './metrics.js';

/** What belongs to the port at which a call has arrived. */
export interface PortParts {
  readonly keeper: SocketKeeper;
  /** Null until the first scrape, because prom-client is slow to load. */
  metrics: Metrics | null;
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

/** Runs only for the callers that routes.ts allows, and throws a HalodError to refuse. */
export type Handler<Context, Given = Call> = (call: Given, context: Context) => void | Promise<void>;
