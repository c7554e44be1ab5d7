/**
 * Decides which requests a server upgrades. By default, one `upgrade` listener makes Node upgrade every request with an `Upgrade`
 * header. But Java and curl use that header to offer HTTP/2, and expect a server that declines to answer over HTTP/1.1.
 */
import type { IncomingMessage } from 'node:http';
import type { Socket } from 'node:net';
import { connectionsOf } from '../../process/net/active-handles.js';
import { type AppServer, hasTls } from './embedding.js';

/** Gets each request with an `Upgrade` header. Returns `undefined` to leave the decision to the server. */
type Decide = (request: IncomingMessage) => boolean | undefined;

interface DecidingServer {
  shouldUpgradeCallback?: (request: IncomingMessage) => boolean;
}

/** A socket with the HTTP parser that Node attaches to it, which is internal to Node. */
interface ParsedSocket {
  readonly parser?: {
    onIncoming?: (request: IncomingMessage & { upgrade: boolean }, keepAlive: boolean) => number;
  } | null;
}

export function asksForWebSocket({ headers }: IncomingMessage): boolean {
  return headers.upgrade?.toLowerCase() === 'websocket';
}

/** An upgrade also needs a listener, which `decide` may add. Returns a function that leaves all decisions to the server again. */
export function decideUpgrades(server: AppServer, decide: Decide): () => void {
  let hasEnded = false;
  const decideUntilEnd: Decide = (request) => (hasEnded ? undefined : decide(request));
  const undo = decideInCallback(server as DecidingServer, decideUntilEnd) ?? decideInParsers(server, decideUntilEnd);
  return () => {
    hasEnded = true;
    undo();
  };
}

/** Returns null before Node 22.21 and 24.9, which have no such callback. */
function decideInCallback(server: DecidingServer, decide: Decide): (() => void) | null {
  const original = server.shouldUpgradeCallback;
  if (typeof original !== 'function') return null;
  const callback = (request: IncomingMessage): boolean => decide(request) ?? original.call(server, request);
  server.shouldUpgradeCallback = callback;
  return () => {
    if (server.shouldUpgradeCallback === callback) server.shouldUpgradeCallback = original;
  };
}

/** Without the expected parser, the server decides as usual. */
function decideInParsers(server: AppServer, decide: Decide): () => void {
  const onConnection = (socket: Socket): void => {
    const { parser } = socket as ParsedSocket;
    const original = parser?.onIncoming;
    if (!parser || typeof original !== 'function') return;
    parser.onIncoming = (request, keepAlive) => {
      if (request.upgrade && request.method !== 'CONNECT') request.upgrade = decide(request) ?? true;
      return original.call(parser, request, keepAlive);
    };
  };
  const event = hasTls(server) ? 'secureConnection' : 'connection';
  // the server's own listener, which attaches the parser, comes before this one
  server.on(event, onConnection);
  for (const socket of connectionsOf(server)) onConnection(socket);
  return () => server.off(event, onConnection);
}
