/**
 * Decides which requests a server upgrades. By default, one `upgrade` listener makes Node upgrade every request with an `Upgrade`
 * header. But Java and curl use that header to offer HTTP/2, and expect a server that declines to answer over HTTP/1.1.
 */
import type { IncomingMessage } from 'node:http';
import type { AppServer } from './embedding.js';

/** Gets each request with an `Upgrade` header. Returns `undefined` to leave the decision to the server. */
type Decide = (request: IncomingMessage) => boolean | undefined;

interface DecidingServer {
  shouldUpgradeCallback?: (request: IncomingMessage) => boolean;
}

export function asksForWebSocket({ headers }: IncomingMessage): boolean {
  return headers.upgrade?.toLowerCase() === 'websocket';
}

/** An upgrade also needs a listener, which `decide` may add. Returns a function that leaves all decisions to the server again. */
export function decideUpgrades(server: AppServer, decide: Decide): () => void {
  const deciding = server as DecidingServer;
  const original = deciding.shouldUpgradeCallback;
  // a server that speaks only HTTP/2 has none
  if (original === undefined) return () => undefined;
  let hasEnded = false;
  const callback = (request: IncomingMessage): boolean =>
    (hasEnded ? undefined : decide(request)) ?? original.call(server, request);
  deciding.shouldUpgradeCallback = callback;
  return () => {
    hasEnded = true;
    if (deciding.shouldUpgradeCallback === callback) deciding.shouldUpgradeCallback = original;
  };
}
