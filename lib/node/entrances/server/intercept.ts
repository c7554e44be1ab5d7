/**
 * Takes the requests and upgrades for one path from an app's server. The app's listeners must not see them, because many
 * refuse unknown paths, and some are added later. No public API hides an event from listeners, so this wraps the server's `emit`.
 */
import type { IncomingMessage, RequestListener, ServerResponse } from 'node:http';
import type { Duplex } from 'node:stream';
import type { AppServer } from './embedding.js';
import { asksForWebSocket, decideUpgrades } from './upgrades.js';

/** An event of a server, with its arguments. */
export type ServerEvent =
  | [event: 'request', request: IncomingMessage, response: ServerResponse]
  | [event: 'upgrade', request: IncomingMessage, socket: Duplex, head: Buffer];

/** For a request with an `Expect` header, a server emits one of these instead of `request` if the app listens to it. */
type ExpectEvent = [event: 'checkContinue' | 'checkExpectation', request: IncomingMessage, response: ServerResponse];

const EVENTS: ReadonlySet<unknown> = new Set(['request', 'upgrade', 'checkContinue', 'checkExpectation']);

export function isBelow(path: string, { url = '/' }: IncomingMessage): boolean {
  return url.startsWith(path) && /^(?:[/?]|$)/.test(url.slice(path.length));
}

/** `onAppRequest` sees the other requests before the app does. Returns a function that ends the interception. */
export function intercept(
  server: AppServer,
  path: string,
  handle: (...args: ServerEvent) => void,
  onAppRequest?: RequestListener,
): () => void {
  // Node only emits `upgrade` if there is a listener. A permanent one would turn the app's own requests into upgrades too.
  const placeholder = (): void => undefined;
  const stopDeciding = decideUpgrades(server, (request) => {
    server.off('upgrade', placeholder);
    if (!isBelow(path, request)) return undefined;
    if (!asksForWebSocket(request)) return false;
    server.on('upgrade', placeholder);
    return true;
  });
  const stopTaking = takeEvents(server, (args) => {
    if (!isBelow(path, args[1])) {
      if (args[0] === 'request') onAppRequest?.(args[1], args[2]);
      return false;
    }
    if (args[0] === 'upgrade') server.off('upgrade', placeholder);
    if (args[0] === 'request' || args[0] === 'upgrade') handle(...args);
    else if (args[0] === 'checkExpectation') args[2].writeHead(417).end();
    else {
      args[2].writeContinue();
      handle('request', args[1], args[2]);
    }
    return true;
  });
  return () => {
    stopDeciding();
    stopTaking();
    server.off('upgrade', placeholder);
  };
}

/** The server's listeners get one of `EVENTS` only if `take` returns false. Returns a function that undoes this. */
function takeEvents(server: AppServer, take: (args: ServerEvent | ExpectEvent) => boolean): () => void {
  return wrapEmit(server, (args) => EVENTS.has(args[0]) && take(args as ServerEvent | ExpectEvent));
}

/** If the server closes before `ended` has settled, its event `close` waits for that, as it waits for an open connection. */
export function delayCloseEvent(server: AppServer, ended: Promise<unknown>): void {
  let hasClosed = false;
  const undo = wrapEmit(server, ([event]) => {
    hasClosed ||= event === 'close';
    return event === 'close';
  });
  void ended.finally(() => {
    undo();
    // in a callback, an error of a listener is an uncaught exception, as it would be without a node
    if (hasClosed) setImmediate(() => server.emit('close'));
  });
}

function wrapEmit(server: AppServer, take: (args: unknown[]) => boolean): () => void {
  const ownEmit = Object.hasOwn(server, 'emit') ? server.emit : undefined;
  let hasEnded = false;
  function emit(this: AppServer, ...args: unknown[]): boolean {
    if (!hasEnded && take(args)) return true;
    // the inherited method is looked up each time, because a tracer may replace it later
    return Reflect.apply(ownEmit ?? (Object.getPrototypeOf(server) as AppServer).emit, this, args);
  }
  server.emit = emit as AppServer['emit'];
  return () => {
    hasEnded = true;
    // if another library has wrapped `emit` since, this wrapper has to stay, and passes every event on
    if (server.emit !== emit) return;
    if (ownEmit === undefined) Reflect.deleteProperty(server, 'emit');
    else server.emit = ownEmit;
  };
}
