/** The code behind a socket of `client.openSocket`: its methods, events and streams. */
import { CLOSE } from '../base/errors.js';
import { WINDOW_BYTES } from '../wire/client/socket-stream.js';
import type { ClientState } from './core/ports.js';
import { type ResumerHost, SocketResumer } from './socket-resumer.js';

export interface SocketHost extends ResumerHost {
  readonly client: {
    readonly state: ClientState;
    on(event: 'state', listener: () => void): unknown;
    off(event: 'state', listener: () => void): unknown;
  };
}

export type Sendable = string | ArrayBufferLike | ArrayBufferView | Blob;

/** What socket.ts has created before this code was loaded. */
interface SocketShell {
  readonly name: string;
  readonly socket: {
    readyState: number;
    url: string;
    readonly binaryType: string;
    readonly onmessage: unknown;
  };
  /** The application holds the other end of each stream. Both are empty objects on a platform without streams. */
  readonly incoming: Partial<TransformStream<Uint8Array>>;
  readonly outgoing: Partial<TransformStream<Sendable>>;
  /** The events for which a listener was added. */
  readonly listened: ReadonlySet<string>;
  emit(type: 'open' | 'message' | 'error' | 'close', fields?: object): void;
}

const [CONNECTING, OPEN, CLOSING, CLOSED] = [0, 1, 2, 3];

export class SocketSession {
  readonly #shell: SocketShell;
  readonly #client: SocketHost['client'];
  readonly #resumer: SocketResumer;
  readonly #incomingWriter: WritableStreamDefaultWriter<Uint8Array> | undefined;
  readonly #outgoingReader: ReadableStreamDefaultReader<Sendable> | undefined;
  /** Bytes that wait in `readable`, and a promise that resolves once all of them are read. */
  #unreadBytes = 0;
  #allRead: Promise<unknown> = Promise.resolve();
  /** A Blob (which has `size`) and the data sent after it wait here until the Blob has been read. */
  readonly #queue: (Blob | Uint8Array)[] = [];
  #requestedClose: [code: number, reason: string] | undefined;
  /** The socket has opened, and the application has not closed `writable`. */
  #isWritable = false;
  #resumeOutgoing: (() => void) | undefined;

  constructor(shell: SocketShell, host: SocketHost) {
    const { socket, name } = shell;
    this.#shell = shell;
    this.#client = host.client;
    this.#incomingWriter = shell.incoming.writable?.getWriter();
    this.#outgoingReader = shell.outgoing.readable?.getReader();
    this.#resumer = new SocketResumer(name, host, {
      onOpen: (url) => this.#onOpen(url),
      onData: (data) => this.#onData(data),
      onSendBufferSpace: () => this.#resumeOutgoing?.(),
      onClose: (code, reason) => this.#onClose(code, reason),
      unreadBytes: () => (this.#usesReadable ? this.#unreadBytes : 0),
    });
    // the application has cancelled `readable`
    this.#incomingWriter?.closed.catch(() => this.close());
    host.client.on('state', this.#onClientState);
    // the client or the socket may have been closed while this code was loading
    if (socket.readyState === CONNECTING) this.#onClientState();
    else this.#resumer.abort();
  }

  /** As with a WebSocket, sending on a closed socket is not an error, and the data is discarded. */
  get maySend(): boolean {
    return this.#isWritable || this.#shell.socket.readyState === CLOSED;
  }

  get bufferedAmount(): number {
    return this.#queue.reduce((sum, each) => sum + ('size' in each ? each.size : each.length), this.#resumer.pending);
  }

  /** Without a listener the bytes wait in `readable`, so that none are lost before the application begins to read it. */
  get #usesReadable(): boolean {
    const { socket, incoming, listened } = this.#shell;
    if (socket.readyState !== OPEN || incoming.readable === undefined) return false;
    return incoming.readable.locked || !(socket.onmessage || listened.has('message'));
  }

  readonly #onClientState = (): void => {
    const { state } = this.#client;
    if (state.state !== 'closed') return;
    // these are the codes with which the node closes the socket if the app has disconnected the user
    const code = state.error?.code;
    this.close(code === 'forbidden' || code === 'unauthorized' ? CLOSE[code] : CLOSE.goingAway, state.reason);
  };

  #onOpen(url: string): void {
    const { socket } = this.#shell;
    socket.url = url;
    socket.readyState = OPEN;
    this.#isWritable = true;
    this.#emit('open');
    this.#readOutgoing().catch(() => this.close());
  }

  #onData(data: Uint8Array): void {
    const { socket, listened } = this.#shell;
    if (socket.readyState !== OPEN) return;
    // the application may keep or transfer the bytes, so each reader gets a copy
    if (this.#usesReadable) {
      this.#unreadBytes += data.length;
      const onRead = (): void => {
        this.#unreadBytes -= data.length;
        this.#resumer.flush();
      };
      this.#allRead = this.#incomingWriter!.write(data.slice()).then(onRead, onRead);
    }
    if (socket.onmessage || listened.has('message')) {
      const { buffer } = data.slice();
      this.#emit('message', { data: socket.binaryType === 'blob' ? new Blob([buffer]) : buffer });
    }
  }

  #onClose(code: number, reason: string): void {
    const wasClean = code === CLOSE.normal;
    const error = Object.assign(new Error(`the socket is closed: ${reason}`), { code });
    this.#shell.socket.readyState = CLOSED;
    this.#client.off('state', this.#onClientState);
    this.#allRead
      .then(() => (wasClean ? this.#incomingWriter?.close() : this.#incomingWriter?.abort(error)))
      .catch(() => {});
    this.#outgoingReader?.cancel(error).catch(() => {});
    if (!wasClean) this.#emit('error', { error, message: error.message });
    if (wasClean && this.#requestedClose) [code, reason] = this.#requestedClose;
    this.#emit('close', { code, reason, wasClean });
  }

  send(data: Sendable): void {
    if (this.#shell.socket.readyState !== OPEN) return;
    const isBlob = typeof Blob !== 'undefined' && data instanceof Blob;
    if (!isBlob && this.#queue.length === 0) return this.#resumer.write(bytesOf(data));
    this.#queue.push(isBlob ? data : bytesOf(data).slice());
    if (this.#queue.length === 1) this.#sendQueue().catch(() => this.#resumer.abort('a Blob could not be read'));
  }

  async #sendQueue(): Promise<void> {
    for (let next = this.#queue[0]; next !== undefined; next = this.#queue[0]) {
      this.#resumer.write('size' in next ? new Uint8Array(await next.arrayBuffer()) : next);
      this.#queue.shift();
    }
    if (this.#requestedClose) this.#resumer.end('close');
  }

  async #readOutgoing(): Promise<void> {
    while (this.#outgoingReader) {
      const { done, value } = await this.#outgoingReader.read();
      if (!done) this.send(value);
      while (this.#resumer.pending >= WINDOW_BYTES || this.#queue.length > 0)
        await new Promise<void>((resolve) => (this.#resumeOutgoing = resolve));
      this.#isWritable = !done;
      if (done) return this.#resumer.end('end');
    }
  }

  close(code: number = CLOSE.normal, reason = ''): void {
    const { socket } = this.#shell;
    const { readyState } = socket;
    if (readyState >= CLOSING) return;
    socket.readyState = CLOSING;
    this.#requestedClose = [code, reason];
    if (readyState === CONNECTING) this.#resumer.abort();
    else if (this.#queue.length === 0) this.#resumer.end('close');
  }

  /** An error in a handler is reported as with a WebSocket, and does not disturb the stream. */
  #emit(...args: Parameters<SocketShell['emit']>): void {
    try {
      this.#shell.emit(...args);
    } catch (error) {
      setTimeout(() => {
        throw error;
      });
    }
  }
}

function bytesOf(data: Sendable): Uint8Array {
  if (ArrayBuffer.isView(data)) return new Uint8Array(data.buffer, data.byteOffset, data.byteLength);
  // not `instanceof`, which fails for a buffer from another iframe
  if (typeof data === 'object' && 'byteLength' in data) return new Uint8Array(data);
  return new TextEncoder().encode(data as string);
}
