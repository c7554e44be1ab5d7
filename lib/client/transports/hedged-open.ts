/**
 * Hedges the opening of a publisher's WebSocket. Clients do not do this, because browsers open only one socket to a host
 * at a time, and because a crowd that reconnects would multiply the handshakes of a busy node.
 */
import { CLOSE, CLOSED_ABNORMALLY } from '../../base/errors.js';
import { HEDGE_MS, hedged } from './hedged.js';
import type { OpenTransport, TransportConnection } from './transport.js';

export function hedgedOpen(open: OpenTransport): OpenTransport {
  return (url, events, context) => {
    const closed = new AbortController();
    let winner: TransportConnection | undefined;
    const attempt = (signal: AbortSignal) =>
      new Promise<void>((resolve) => {
        const wins = (): boolean => {
          winner ??= connection;
          resolve();
          return winner === connection;
        };
        const connection: TransportConnection = open(
          url,
          {
            ...events,
            onOpen: () => wins() && events.onOpen(),
            onClose: (code, reason) => wins() && events.onClose(code, reason),
          },
          context,
        );
        signal.onabort = () => connection.close(CLOSE.normal, '');
      });
    hedged(attempt, { delayMs: HEDGE_MS, signal: closed.signal }).catch((error: Error) => {
      if (!closed.signal.aborted) events.onClose(CLOSED_ABNORMALLY, error.message);
    });
    return {
      send: (message) => winner?.send(message),
      close: (code, reason) => {
        winner?.close(code, reason);
        closed.abort();
      },
    };
  };
}
