/**
 * Takes the requests and upgrades for one path from an app's server. The app's listeners must not see them, because many
 * refuse unknown paths, and some are added later. So the server's events are intercepted before any listener gets them.
 */
import type { IncomingMessage, ServerResponse } from 'node:http';
import type { Duplex } from 'node:stream';
import type { AppServer } from './embedding.js';

/** An event of a server, with its arguments. */
export type ServerEvent =
  | [event: 'request', request: IncomingMessage, response: ServerResponse]
  | [event: 'upgrade', request: IncomingMessage, socket: Duplex, head: Buffer];

/** Marks a listener that is not the app's. The symbol is global, because a bundler may load this module twice. */
const PLACEHOLDER = Symbol.for('halod.placeholder');

export function hasTls(server: AppServer): boolean {
  return 'setSecureContext' in server;
}

export function isBelow(path: string, { url = '/' }: IncomingMessage): boolean {
  return url.startsWith(path) && /^(?:[/?]|$)/.test(url.slice(path.length));
}

/** Returns a function that ends the interception. */
export function intercept(server: AppServer, path: string, handle: (...args: ServerEvent) => void): () => void {
  const { emit } = server;
  let hasEnded = false;
  function emitUnlessOwn(this: AppServer, ...args: ServerEvent): boolean {
    const [event, request] = args;
    if (!hasEnded && (event === 'request' || event === 'upgrade') && isBelow(path, request)) {
      handle(...args);
      return true;
    }
    return Reflect.apply(emit, this, args);
  }
  // Node only emits `upgrade` if there is a listener
  const onUpgrade = (request: IncomingMessage, socket: Duplex, head: Buffer): void => {
    const listeners = server.listeners('upgrade');
    if (listeners[0] === onUpgrade && listeners.every((listener) => PLACEHOLDER in listener))
      passOnAsRequest(server, request, socket, head);
  };
  server.emit = emitUnlessOwn as typeof emit;
  server.prependListener('upgrade', Object.assign(onUpgrade, { [PLACEHOLDER]: true }));
  return () => {
    hasEnded = true;
    server.off('upgrade', onUpgrade);
    // if another library has wrapped `emit` since, this wrapper has to stay, and passes every event on
    if (server.emit === emitUnlessOwn) server.emit = emit;
  };
}

/**
 * If the app has no upgrade listener, it gets the upgrade as a plain request, as it would without the node. Java and curl offer
 * HTTP/2 with such upgrades.
 */
function passOnAsRequest(server: AppServer, request: IncomingMessage, socket: Duplex, head: Buffer): void {
  const lines = [`${request.method} ${request.url} HTTP/${request.httpVersion}`];
  for (let i = 0; i < request.rawHeaders.length; i += 2) {
    const name = request.rawHeaders[i]!;
    if (name.toLowerCase() !== 'upgrade') lines.push(`${name}: ${request.rawHeaders[i + 1]}`);
  }
  // Node parses the request again, now without its Upgrade header
  socket.unshift(Buffer.concat([Buffer.from(`${lines.join('\r\n')}\r\n\r\n`, 'latin1'), head]));
  server.emit(hasTls(server) ? 'secureConnection' : 'connection', socket);
}
