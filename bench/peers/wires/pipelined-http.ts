/**
 * One keep-alive HTTP/1.1 connection of a publisher. It sends requests without waiting for answers, which arrive in the same
 * order. The server may close the connection while no request is under way; the next `write` opens it again.
 */
import type { Socket } from 'node:net';
import { dial } from '../../harness/dial.js';
import type { Endpoint } from './wire.js';

const END_OF_HEAD = Buffer.from('\r\n\r\n', 'latin1');

/** The body that starts at `from`, and where it ends; undefined while it is incomplete. */
function bodyOf(head: string, data: Buffer, from: number): { text: string; end: number } | undefined {
  if (!/\r\ntransfer-encoding: *chunked/i.test(head)) {
    const end = from + Number(/\r\ncontent-length: *(\d+)/i.exec(head)?.[1] ?? 0);
    return end > data.length ? undefined : { text: data.toString('utf8', from, end), end };
  }
  const parts: Buffer[] = [];
  for (let at = from; ;) {
    const start = data.indexOf('\r\n', at) + 2;
    const end = start + Number.parseInt(data.toString('latin1', at, start), 16);
    if (start < 2 || end + 2 > data.length) return undefined;
    if (end === start) return { text: Buffer.concat(parts).toString('utf8'), end: end + 2 };
    parts.push(data.subarray(start, end));
    at = end + 2;
  }
}

/** `T` is whatever the caller uses to identify a request; `onAnswer` gets it back with the answer. */
export class PipelinedHttp<T> {
  readonly #endpoint: Endpoint;
  readonly #onAnswer: (request: T, status: number, body: string) => void;
  readonly #onFault: (why: string) => void;
  #socket: Socket | undefined;
  #rest = Buffer.alloc(0);
  #unanswered: T[] = [];
  /** How many items at the front of `#unanswered` are answered by now. Removing them one by one would copy the rest each time. */
  #answeredCount = 0;

  constructor(
    endpoint: Endpoint,
    onAnswer: (request: T, status: number, body: string) => void,
    onFault: (why: string) => void,
  ) {
    this.#endpoint = endpoint;
    this.#onAnswer = onAnswer;
    this.#onFault = onFault;
  }

  /** `bytes` contains one request for each item of `requests`, in the same order. */
  write(bytes: Buffer | string, requests: readonly T[]): void {
    this.#unanswered = [...this.#unanswered.slice(this.#answeredCount), ...requests];
    this.#answeredCount = 0;
    this.#socket ??= this.#connect();
    this.#socket.write(bytes);
  }

  #connect(): Socket {
    const socket = dial(this.#endpoint);
    socket.on('data', (data: Buffer) => this.#read(data));
    socket.on('error', (error) => this.#onFault(error.message));
    socket.on('close', () => {
      this.#socket = undefined;
      if (this.#answeredCount < this.#unanswered.length) this.#onFault('connection closed');
      this.#unanswered = [];
      this.#answeredCount = 0;
      this.#rest = Buffer.alloc(0);
    });
    return socket;
  }

  /** The next request opens a new connection. */
  #close(): void {
    this.#socket!.removeAllListeners('close').destroy();
    this.#socket = undefined;
  }

  #read(chunk: Buffer): void {
    const data = this.#rest.length === 0 ? chunk : Buffer.concat([this.#rest, chunk]);
    let at = 0;
    for (let headEnd = data.indexOf(END_OF_HEAD); headEnd >= 0; headEnd = data.indexOf(END_OF_HEAD, at)) {
      const head = data.toString('latin1', at, headEnd); // starts with `HTTP/1.1 200`
      const body = bodyOf(head, data, headEnd + END_OF_HEAD.length);
      if (body === undefined) break;
      at = body.end;
      const isLast = this.#answeredCount === this.#unanswered.length - 1;
      if (isLast && /^connection: close/im.test(head)) this.#close();
      this.#onAnswer(this.#unanswered[this.#answeredCount++]!, Number(head.slice(9, 12)), body.text);
    }
    this.#rest = Buffer.from(data.subarray(at));
  }
}

/** The head of a POST request with this body, which the caller appends. */
export function post(path: string, body: Buffer | string): string {
  return `POST ${path} HTTP/1.1\r\nHost: 127.0.0.1\r\nContent-Length: ${Buffer.byteLength(body)}\r\n\r\n`;
}
