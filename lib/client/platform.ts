/** What differs between the platforms that the client runs on. The entry of the package chooses one. */
import { HalodError } from '../base/errors.js';
import { type HeaderOptions, headersOf, type TransportName } from './transports/transport.js';

/** The part of a WebSocket that the client uses. */
export interface PlatformSocket {
  readonly readyState?: number;
  onopen: (() => void) | null;
  onmessage: ((event: { data: unknown }) => void) | null;
  onclose: ((event: { code: number; reason: string }) => void) | null;
  onerror: (() => void) | null;
  send(data: string | Uint8Array<ArrayBuffer>): void;
  close(code: number, reason: string): void;
}

/** `user`: the user on whose behalf an app with the API key connects. */
type OpenSocket = (url: string, protocol: string, user?: string) => PlatformSocket;

export interface Platform {
  /** The transports to try, unless the application chooses others. */
  readonly transports: readonly TransportName[];
  /** Rejects with a HalodError if this platform has no WebSocket, or none that can send the headers. */
  loadSocket(options: HeaderOptions): Promise<OpenSocket>;
  /** Calls `check` whenever connections may have died unnoticed. Returns a function that stops watching. */
  watch(check: (hasNetworkChanged: boolean) => void): () => void;
  parseJson(text: string): unknown;
}

export const WEB: Platform = {
  transports: ['websocket', 'sse', 'poll'],
  async loadSocket(options) {
    if (typeof WebSocket === 'undefined') throw new HalodError('bad-request', 'this platform has no WebSocket');
    if (Object.keys(headersOf(options)).length > 0)
      throw new HalodError('bad-request', 'only the package ws can send an API key or headers over WebSocket');
    return (url, protocol) => new WebSocket(url, protocol) as PlatformSocket;
  },
  watch(check) {
    // workers and servers lack some or all of these
    const { document, navigator } = globalThis as { document?: Document; navigator?: { connection?: EventTarget } };
    const events = [
      [globalThis, 'online'],
      [globalThis, 'offline'],
      [globalThis, 'pageshow'],
      [document, 'visibilitychange'],
      [navigator?.connection, 'change'],
    ] as [Partial<EventTarget> | undefined, string][];
    const listener = ({ type }: Event): void => {
      if (type !== 'visibilitychange' || !document?.hidden) check(type === 'online');
    };
    for (const [target, type] of events) target?.addEventListener?.(type, listener);
    return () => {
      for (const [target, type] of events) target?.removeEventListener?.(type, listener);
    };
  },
  parseJson: JSON.parse,
};
