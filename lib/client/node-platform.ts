/** The platform of Node, Bun and Deno. Its WebSocket is that of the package `ws`, which can send headers. */

import { type Platform, type PlatformSocket, WEB } from './platform.js';
import { headersOf } from './transports/transport.js';

/** The largest frame that the client accepts from a node. */
const PAYLOAD_BYTES_MAX = 16 * 1_024 * 1_024;
/** How long `ws` waits for the node's close frame. By default, a silent node would keep the process alive for 30 s. */
const CLOSE_TIMEOUT_MS = 1_000;

export const NODE: Platform = {
  ...WEB,
  async loadSocket(given) {
    // package.json maps the name. A page cannot load it, and a bundle for browsers has a stub in its place.
    const ws = await import('#ws').catch(() => undefined);
    if (ws?.WebSocket === undefined) return WEB.loadSocket(given);
    const options = {
      headers: headersOf(given),
      perMessageDeflate: false,
      maxPayload: PAYLOAD_BYTES_MAX,
      closeTimeout: CLOSE_TIMEOUT_MS,
    };
    return (url, protocol, user) => {
      // a node that gets the API key does not wait for `connect`, so the URL must name the user
      const query = given.apiKey && user ? `&relay=1&user=${encodeURIComponent(user)}` : '';
      return new ws.WebSocket(url + query, [protocol], options) as PlatformSocket;
    };
  },
};
