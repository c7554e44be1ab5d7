/**
 * A minimal WebSocket client: one read buffer for all connections of the process, frames parsed in place, and a mask of
 * zeros, which is valid and costs nothing. An ordinary client would use several times the CPU time of the measured server.
 */
import type { Socket } from 'node:net';
import type { Endpoint } from '../peers/wires/wire.js';
import { dial } from './dial.js';

export interface WebSocketHandlers {
  onOpen(): void;
  /** One text or binary message: `data[start, end)`, valid only during the call. */
  onMessage(data: Buffer, start: number, end: number): void;
  /** Called once, even if the connection was never open. */
  onClose(code: number, why: string): void;
}

export interface WebSocketTarget extends Endpoint {
  readonly path: string;
  readonly protocol?: string;
  readonly headers?: Readonly<Record<string, string>>;
}

const READ_BUFFER = Buffer.allocUnsafeSlow(512 * 1024);
/** Of a client's frame, with 4 bytes of mask. */
const HEADER_BYTES_MAX = 14;
const OPCODE = { continuation: 0, text: 1, binary: 2, close: 8, ping: 9, pong: 10 } as const;

/** Writes the header into the first 14 bytes of `body`, which are reserved for it. This saves a copy of a large batch. */
function frameInPlace(body: Buffer, opcode: number): Buffer {
  const length = body.length - HEADER_BYTES_MAX;
  const headerBytes = length < 126 ? 6 : length < 65_536 ? 8 : 14;
  const at = HEADER_BYTES_MAX - headerBytes;
  body[at] = 0x80 | opcode;
  if (headerBytes === 6) body[at + 1] = 0x80 | length;
  else if (headerBytes === 8) {
    body[at + 1] = 0x80 | 126;
    body.writeUInt16BE(length, at + 2);
  } else {
    body[at + 1] = 0x80 | 127;
    body.writeBigUInt64BE(BigInt(length), at + 2);
  }
  body.writeUInt32BE(0, HEADER_BYTES_MAX - 4);
  return body.subarray(at);
}

function textFrame(text: string): Buffer {
  return frameInPlace(Buffer.from(' '.repeat(HEADER_BYTES_MAX) + text), OPCODE.text);
}

export class LeanWebSocket {
  readonly #socket: Socket;
  readonly #handlers: WebSocketHandlers;
  #state: 'opening' | 'open' | 'closed' = 'opening';
  /** The start of an incomplete frame or handshake. */
  #rest: Buffer | undefined;
  #fragments: Buffer[] = [];
  #closeCode = 1006;
  #why = 'closed';

  constructor(target: WebSocketTarget, handlers: WebSocketHandlers) {
    this.#handlers = handlers;
    this.#socket = dial(target, {
      buffer: READ_BUFFER,
      callback: (bytes: number) => {
        this.#read(READ_BUFFER, bytes);
        return true;
      },
    });
    this.#socket.on('error', (error) => {
      this.#why = error.message;
    });
    this.#socket.on('end', () => this.#socket.destroy());
    this.#socket.on('close', () => this.#closed());
    const protocol = target.protocol === undefined ? '' : `Sec-WebSocket-Protocol: ${target.protocol}\r\n`;
    const headers = Object.entries(target.headers ?? {}).map(([name, value]) => `${name}: ${value}\r\n`);
    this.#socket.write(
      `GET ${target.basePath ?? ''}${target.path} HTTP/1.1\r\nHost: ${target.host}:${target.port}\r\nConnection: Upgrade\r\nUpgrade: websocket\r\n` +
        `Sec-WebSocket-Version: 13\r\nSec-WebSocket-Key: dGhlIHNhbXBsZSBub25jZQ==\r\n${protocol}${headers.join('')}\r\n`,
    );
  }

  get isOpen(): boolean {
    return this.#state === 'open';
  }

  send(text: string): void {
    this.#socket.write(textFrame(text));
  }

  /** The first 14 bytes of `body` are reserved for the header. The caller must not reuse `body`. */
  sendInPlace(body: Buffer): void {
    this.#socket.write(frameInPlace(body, OPCODE.text));
  }

  destroy(): void {
    this.#socket.destroy();
  }

  #closed(): void {
    if (this.#state === 'closed') return;
    this.#state = 'closed';
    this.#handlers.onClose(this.#closeCode, this.#why);
  }

  #read(buffer: Buffer, bytes: number): void {
    let data = buffer.subarray(0, bytes);
    if (this.#rest !== undefined) {
      data = Buffer.concat([this.#rest, data]);
      this.#rest = undefined;
    }
    const end = data.length;
    let at = 0;
    if (this.#state === 'opening') {
      at = this.#parseHandshake(data, end);
      if (at < 0) {
        this.#rest = Buffer.from(data.subarray(0, end));
        return;
      }
    }
    while (this.#state === 'open') {
      const next = this.#parseFrame(data, at, end);
      if (next < 0) break;
      at = next;
    }
    if (at < end && this.#state === 'open') this.#rest = Buffer.from(data.subarray(at, end));
  }

  /** Returns where the first frame starts, or -1 if the answer is still incomplete. */
  #parseHandshake(data: Buffer, end: number): number {
    const at = data.subarray(0, end).indexOf('\r\n\r\n');
    if (at < 0) return -1;
    // the first 40 characters are enough for an error message
    const status = data.toString('latin1', 0, Math.min(at, 40)).split('\r\n')[0]!;
    if (!status.startsWith('HTTP/1.1 101')) {
      this.#why = `upgrade refused: ${status}`;
      this.#socket.destroy();
      return end;
    }
    this.#state = 'open';
    this.#handlers.onOpen();
    return at + 4;
  }

  /** Returns where the next frame starts, or -1 if this one is still incomplete. */
  #parseFrame(data: Buffer, at: number, end: number): number {
    if (end - at < 2) return -1;
    const first = data[at]!;
    let length = data[at + 1]! & 0x7f;
    let bodyStart = at + 2;
    if (length === 126) {
      if (end - at < 4) return -1;
      length = data.readUInt16BE(bodyStart);
      bodyStart += 2;
    } else if (length === 127) {
      if (end - at < 10) return -1;
      length = Number(data.readBigUInt64BE(bodyStart));
      bodyStart += 8;
    }
    const bodyEnd = bodyStart + length;
    if (bodyEnd > end) return -1;
    const opcode = first & 0x0f;
    if (opcode <= OPCODE.binary) this.#dataFrame(data, bodyStart, bodyEnd, (first & 0x80) !== 0, opcode);
    else if (opcode === OPCODE.ping) this.#pong(data.subarray(bodyStart, bodyEnd));
    else if (opcode === OPCODE.close) {
      if (length >= 2) this.#closeCode = data.readUInt16BE(bodyStart);
      this.#why = `closed by the server: ${data.toString('utf8', bodyStart + 2, bodyEnd)}`;
      this.#socket.destroy();
      this.#closed();
    }
    return bodyEnd;
  }

  #dataFrame(data: Buffer, bodyStart: number, bodyEnd: number, isLast: boolean, opcode: number): void {
    if (isLast && opcode !== OPCODE.continuation) {
      this.#handlers.onMessage(data, bodyStart, bodyEnd);
      return;
    }
    this.#fragments.push(Buffer.from(data.subarray(bodyStart, bodyEnd)));
    if (!isLast) return;
    const whole = Buffer.concat(this.#fragments);
    this.#fragments = [];
    this.#handlers.onMessage(whole, 0, whole.length);
  }

  #pong(body: Buffer): void {
    const frame = Buffer.concat([Buffer.alloc(HEADER_BYTES_MAX), body]);
    this.#socket.write(frameInPlace(frame, OPCODE.pong));
  }
}
