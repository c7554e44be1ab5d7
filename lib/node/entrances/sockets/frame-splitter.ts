/**
 * Rewrites the frames of a `PlainTunnel`'s client (RFC 6455, 5.2) before ws reads them, so that a message of any length becomes many
 * short ones. ws passes on only whole messages, which it would have to keep in memory, but the service wants a stream of bytes.
 */
import type { Duplex } from 'node:stream';

/** A multiple of 4, so that each piece begins with the first byte of the mask. */
const PIECE_BYTES = 32_768;
const UNSPLIT_MESSAGE_BYTES_MAX = 2 * PIECE_BYTES;
const [FINAL, RESERVED, OPCODE, MASKED, LENGTH] = [0x80, 0x70, 0x0f, 0x80, 0x7f];
const [CONTINUATION, BINARY] = [0, 2];
const [LENGTH_16, LENGTH_64] = [126, 127];
const MASK_BYTES = 4;
const NO_BYTES = Buffer.alloc(0);

/** Patches the socket, so that its readers get split frames. Returns `head` and any buffered bytes, also split. */
export function splitFrames(socket: Duplex, head: Buffer): Buffer {
  const splitter = new FrameSplitter();
  const early: Buffer = socket.readableLength > 0 ? socket.read(socket.readableLength) : NO_BYTES;
  const push = socket.push.bind(socket);
  socket.push = (chunk: Buffer | null) => push(chunk && splitter.split(chunk));
  return splitter.split(Buffer.concat([head, early]));
}

export class FrameSplitter {
  #partialHeader: Buffer = NO_BYTES;
  /** Payload bytes to pass through before the next header is due. */
  #pieceBytesLeft = 0;
  /** Payload bytes of the client's frame that are left for later pieces. */
  #laterBytes = 0;
  #mask: Buffer = NO_BYTES;
  #expectsContinuation = false;

  split(chunk: Buffer): Buffer {
    const bytes = this.#partialHeader.length === 0 ? chunk : Buffer.concat([this.#partialHeader, chunk]);
    const parts: Buffer[] = [];
    // the bytes between `from` and `at` pass unchanged, and are not in `parts` yet
    let [from, at] = [0, 0];
    const replace = (length: number, header: Buffer): void => {
      parts.push(bytes.subarray(from, at), header);
      at += length;
      from = at;
    };
    while (at < bytes.length) {
      if (this.#pieceBytesLeft > 0) {
        const count = Math.min(this.#pieceBytesLeft, bytes.length - at);
        this.#pieceBytesLeft -= count;
        at += count;
      } else if (this.#laterBytes > 0) replace(0, this.#nextHeader());
      else {
        const length = headerLength(bytes[at + 1] ?? 0);
        if (at + length > bytes.length) break;
        const header = this.#onHeader(bytes.subarray(at, at + length));
        if (header === null) at += length;
        else replace(length, header);
      }
    }
    this.#partialHeader = at === bytes.length ? NO_BYTES : Buffer.from(bytes.subarray(at));
    const last = bytes.subarray(from, at);
    return parts.length === 0 ? last : Buffer.concat([...parts, last]);
  }

  /** Returns a replacement for the header, or null to keep it. An invalid header is kept, so that ws refuses it. */
  #onHeader(header: Buffer): Buffer | null {
    const [firstByte, secondByte] = [header[0]!, header[1]!];
    const [opcode, isFinal, length] = [firstByte & OPCODE, (firstByte & FINAL) !== 0, payloadLength(header)];
    const isData = opcode <= BINARY && (firstByte & RESERVED) === 0 && (secondByte & MASKED) !== 0;
    this.#pieceBytesLeft = length;
    if (!isData || !Number.isSafeInteger(length)) return null;
    // a stray continuation, or a new message inside another: pass on a continuation, which ws refuses as unexpected
    if ((opcode === CONTINUATION) !== this.#expectsContinuation)
      return Buffer.concat([Buffer.of(FINAL | CONTINUATION), header.subarray(1)]);
    if (isFinal && !this.#expectsContinuation && length <= UNSPLIT_MESSAGE_BYTES_MAX) return null;
    this.#expectsContinuation = !isFinal;
    this.#mask = Buffer.from(header.subarray(-MASK_BYTES));
    this.#laterBytes = length;
    return this.#nextHeader();
  }

  /** Pieces are binary, because one may end within a character. */
  #nextHeader(): Buffer {
    const length = Math.min(this.#laterBytes, PIECE_BYTES);
    this.#pieceBytesLeft = length;
    this.#laterBytes -= length;
    const size = length < LENGTH_16 ? [MASKED | length] : [MASKED | LENGTH_16, length >> 8, length & 0xff];
    return Buffer.of(FINAL | BINARY, ...size, ...this.#mask);
  }
}

function headerLength(secondByte: number): number {
  const length = secondByte & LENGTH;
  const baseBytes = secondByte & MASKED ? 2 + MASK_BYTES : 2;
  if (length === LENGTH_64) return baseBytes + 8;
  return length === LENGTH_16 ? baseBytes + 2 : baseBytes;
}

function payloadLength(header: Buffer): number {
  const length = header[1]! & LENGTH;
  if (length === LENGTH_64) return Number(header.readBigUInt64BE(2));
  return length === LENGTH_16 ? header.readUInt16BE(2) : length;
}
