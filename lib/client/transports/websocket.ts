/** The transport over WebSocket. All messages of one turn of the event loop share a frame. */

import { CLOSE, CLOSED_ABNORMALLY, HalodError } from '../../base/errors.js';
import { VERSION } from '../../base/version.js';
import type { ClientMessage } from '../../wire/messages.js';
import type { Platform, PlatformSocket } from '../platform.js';
import { decodeAllData, decodeFrame, encodeMessage } from './json.js';
import type { HeaderOptions, OpenTransport, TransportConnection, TransportEvents } from './transport.js';

const OPEN = 1;
const SUBPROTOCOL = 'halod.v1.json';
/** The longest frame sent, unless one message is longer. Nodes accept 1 MiB, and a character takes at most three bytes. */
const FRAME_CHARS_MAX = 300_000;

export async function loadWebSocket(platform: Platform, options: HeaderOptions): Promise<OpenTransport> {
  const openSocket = await platform.loadSocket(options);
  return (url, events, { clientAgeMs, hasHadList, parseJson, user }) => {
    const query = `halod=${VERSION}&age=${clientAgeMs()}${hasHadList?.() ? '&subscriptions=-' : ''}`;
    const socketUrl = `${url.replace(/^http/i, 'ws').replace(/\/+$/, '')}/v1/ws?${query}`;
    return new WebSocketTransport(openSocket(socketUrl, SUBPROTOCOL, user), events, parseJson);
  };
}

class WebSocketTransport implements TransportConnection {
  readonly #events: TransportEvents;
  readonly #socket: PlatformSocket;
  readonly #parseJson: Platform['parseJson'];
  #isClosed = false;
  #outgoing: string[] = [];
  #outgoingChars = 0;

  constructor(socket: PlatformSocket, events: TransportEvents, parseJson: Platform['parseJson']) {
    this.#parseJson = parseJson;
    this.#socket = socket;
    this.#events = events;
    socket.onopen = () => {
      events.onWorking();
      events.onOpen();
    };
    socket.onmessage = (event) => this.#receive(event.data);
    socket.onclose = (event) => {
      this.#isClosed = true;
      events.onClose(event.code, event.reason);
    };
    // ignored, because the close event that follows says more
    socket.onerror = () => {};
  }

  send(message: ClientMessage): void {
    if (this.#isClosed) return;
    const text = encodeMessage(message);
    if (this.#outgoing.length > 0 && this.#outgoingChars + text.length > FRAME_CHARS_MAX) this.#flush();
    this.#outgoing.push(text);
    if (this.#outgoing.length === 1) queueMicrotask(() => this.#flush());
    this.#outgoingChars += text.length;
  }

  close(code: number, reason: string): void {
    if (this.#isClosed) return;
    this.#flush();
    this.#isClosed = true;
    const socket = this.#socket;
    socket.onopen = null;
    socket.onmessage = null;
    socket.onclose = null;
    // a reason may have 123 bytes, and a character takes at most three
    socket.close(code, reason.slice(0, 41));
  }

  #flush(): void {
    const { length } = this.#outgoing;
    if (length === 0) return;
    const text = length === 1 ? this.#outgoing[0]! : `[${this.#outgoing.join(',')}]`;
    this.#outgoing = [];
    this.#outgoingChars = 0;
    try {
      this.#socket.send(text);
    } catch (error) {
      // if the socket is closing, the close event will report that
      if (this.#socket.readyState === OPEN) console.warn('halod: %s', error);
    }
  }

  #receive(data: unknown): void {
    try {
      const frame = decodeFrame(data as string, this.#parseJson);
      for (const message of Array.isArray(frame) ? frame : [frame])
        if (!this.#isClosed) this.#events.onMessage(decodeAllData(message));
    } catch (error) {
      if (!(error instanceof HalodError)) throw error;
      this.close(CLOSE.badFrame, error.message);
      // report another code than the node got, because `badFrame` would close the client instead of reconnecting it
      this.#events.onClose(CLOSED_ABNORMALLY, error.message);
    }
  }
}
