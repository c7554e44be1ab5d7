/** What `client.openSocket` returns. Only this shell is loaded with the page; the code behind it is loaded on first use. */
import { load } from './load.js';
import type { Sendable, SocketHost, SocketSession } from './socket-session.js';

/** The events of a `ByteSocket`. */
export interface ByteSocketEvents {
  /** The connection to the service is open. */
  open: Event;
  /** The next bytes of the stream have arrived. `data` is a `Blob` or an `ArrayBuffer`, depending on `binaryType`. */
  message: MessageEvent;
  /** The socket has failed. A `close` event follows. */
  error: Event;
  /** The socket has closed. After a code from 4500 to 4599, open a new socket. */
  close: Event & { readonly code: number; readonly reason: string; readonly wasClean: boolean };
}

/**
 * A byte stream to a service behind the cluster, with the interface of a browser's `WebSocket`. If the connection
 * breaks, the stream resumes for up to 30 seconds.
 */
export interface ByteSocket extends EventTarget {
  /** The `readyState` before the socket is open. */
  readonly CONNECTING: 0;
  /** The `readyState` while the socket is open. */
  readonly OPEN: 1;
  /** The `readyState` while the socket closes. */
  readonly CLOSING: 2;
  /** The `readyState` after the socket has closed. */
  readonly CLOSED: 3;
  /** The current state of the socket. */
  readonly readyState: 0 | 1 | 2 | 3;
  /** Bytes that were sent and that the node has not acknowledged yet. */
  readonly bufferedAmount: number;
  /** The name that was passed to `openSocket`. */
  readonly url: string;
  /** Exists for libraries that expect a `WebSocket`. */
  readonly protocol: string;
  /** Exists for libraries that expect a `WebSocket`. */
  readonly extensions: string;
  /** The type of `data` in `message` events. Use `arraybuffer` in React Native. Default: `blob`. */
  binaryType: 'blob' | 'arraybuffer';
  /** A listener for the event `open`. */
  onopen: ((event: ByteSocketEvents['open']) => unknown) | null;
  /** A listener for the event `message`. */
  onmessage: ((event: ByteSocketEvents['message']) => unknown) | null;
  /** A listener for the event `error`. */
  onerror: ((event: ByteSocketEvents['error']) => unknown) | null;
  /** A listener for the event `close`. */
  onclose: ((event: ByteSocketEvents['close']) => unknown) | null;
  /** The bytes from the service, which is paused while they are not read. The stream errors unless the socket closes cleanly. */
  readonly readable: ReadableStream<Uint8Array>;
  /**
   * The bytes for the service. Writes wait while the service does not read. Closing this stream ends only this
   * direction.
   */
  readonly writable: WritableStream<Uint8Array | ArrayBuffer | string>;
  /**
   * Sends bytes, or text as UTF-8. One call need not arrive as one message at the other end.
   * @throws Error `InvalidStateError` before the socket is open, or after `writable` was closed
   */
  send(data: string | ArrayBufferLike | ArrayBufferView | Blob): void;
  /** Closes the socket after the service has received everything that was sent. */
  close(code?: number, reason?: string): void;
  /** Adds a listener for one of the `ByteSocketEvents`. */
  addEventListener<K extends keyof ByteSocketEvents>(
    type: K,
    listener: (event: ByteSocketEvents[K]) => unknown,
    options?: Parameters<EventTarget['addEventListener']>[2],
  ): void;
  /** @internal */
  addEventListener(...args: Parameters<EventTarget['addEventListener']>): void;
}

/** This many attempts to load the code take about half a minute. */
const LOAD_FAILURES_MAX = 10;

export function openSocket(name: string, host: SocketHost): ByteSocket {
  // React Native may lack these classes, and then empty objects stand in for their instances
  const { EventTarget = Object as never, Event = Object as never, TransformStream = Object as never } = globalThis;
  const [incoming, outgoing] = [new TransformStream(), new TransformStream()];
  const target = new EventTarget();
  const listened = new Set<string>();
  const { addEventListener } = target;
  let session: SocketSession | undefined;
  const socket = Object.assign(target, {
    CONNECTING: 0,
    OPEN: 1,
    CLOSING: 2,
    CLOSED: 3,
    readyState: 0,
    bufferedAmount: 0,
    url: name,
    protocol: '',
    extensions: '',
    binaryType: 'blob',
    onopen: null,
    onmessage: null,
    onerror: null,
    onclose: null,
    readable: incoming.readable,
    writable: outgoing.writable,
    send(data: Sendable): void {
      if (session?.maySend) return session.send(data);
      throw Object.assign(new Error('the socket is not open'), { name: 'InvalidStateError' });
    },
    close(code?: number, reason?: string): void {
      if (session) session.close(code, reason);
      else if (socket.readyState === socket.CONNECTING) socket.readyState = socket.CLOSING;
    },
    addEventListener(...args: Parameters<typeof addEventListener>): void {
      listened.add(args[0]);
      addEventListener.apply(socket, args);
    },
  });
  Object.defineProperty(socket, 'bufferedAmount', { get: () => session?.bufferedAmount ?? 0 });
  const emit = (type: keyof ByteSocketEvents, fields?: object): void => {
    const event = Object.assign(new Event(type), fields);
    socket.dispatchEvent?.(event);
    (socket[`on${type}`] as ((event: Event) => void) | null)?.(event);
  };
  load(
    () => import('./socket-session.js'),
    (failures) => failures < LOAD_FAILURES_MAX && socket.readyState === socket.CONNECTING,
  ).then(
    ({ SocketSession }) => {
      session = new SocketSession({ name, socket, incoming, outgoing, listened, emit }, host);
    },
    (error: Error) => {
      socket.readyState = socket.CLOSED;
      void incoming.writable?.abort(error);
      void outgoing.readable?.cancel(error);
      emit('error');
      emit('close', { code: 1006, reason: error.message, wasClean: false });
    },
  );
  return socket as ByteSocket;
}
