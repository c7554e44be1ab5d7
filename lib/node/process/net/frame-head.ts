/** Writes and reads the head of a WebSocket frame (RFC 6455, 5.2), for clients and for links. */

/** First bytes of WebSocket frames: the bit for the final fragment, and the opcode. */
export const TEXT_FRAME = 0x81;
export const BINARY_FRAME = 0x82;
export const PONG_FRAME = 0x8a;
/** The second byte is the payload's length, or one of these marks, after which the length follows in 16 or 64 bits. */
export const LENGTH_16 = 126;
export const LENGTH_64 = 127;

const MASKED = 0x80;
const MASK_BYTES = 4;

/**
 * What precedes a binary message, followed by `roomBytes` for the caller to fill. The side that opened the connection must mask the
 * message, and this uses a mask of zeros.
 */
export function binaryHead(length: number, isMasked: boolean, roomBytes = 0): Buffer {
  const head = Buffer.allocUnsafe(headBytes(length) + (isMasked ? MASK_BYTES : 0) + roomBytes);
  const maskAt = writeHead(head, BINARY_FRAME, length);
  if (isMasked) {
    head[1]! |= MASKED;
    head.writeUInt32BE(0, maskAt);
  }
  return head;
}

/**
 * The payload of the frame at `start`, if that is complete, is a whole binary message below 64 KiB, and has a head like that of
 * `binaryHead`. Otherwise null.
 */
export function binaryPayloadAt(bytes: Buffer, start: number, isMasked: boolean): Buffer | null {
  if (start + 2 > bytes.length || bytes[start] !== BINARY_FRAME) return null;
  // a wrong mask bit makes this 128 or more, which is refused below
  let length = bytes[start + 1]! ^ (isMasked ? MASKED : 0);
  const maskAt = start + (length < LENGTH_16 ? 2 : 4);
  const payloadAt = maskAt + (isMasked ? MASK_BYTES : 0);
  if (length > LENGTH_16 || payloadAt > bytes.length) return null;
  if (length === LENGTH_16) length = bytes[start + 2]! * 256 + bytes[start + 3]!;
  for (let at = maskAt; at < payloadAt; at++) if (bytes[at] !== 0) return null;
  return payloadAt + length <= bytes.length ? bytes.subarray(payloadAt, payloadAt + length) : null;
}

export function headBytes(length: number): number {
  if (length < LENGTH_16) return 2;
  return length < 65_536 ? 4 : 10;
}

/** Returns where the payload starts. */
export function writeHead(frame: Buffer, firstByte: number, length: number): number {
  frame[0] = firstByte;
  if (length < LENGTH_16) {
    frame[1] = length;
    return 2;
  }
  if (length < 65_536) {
    frame[1] = LENGTH_16;
    frame.writeUInt16BE(length, 2);
    return 4;
  }
  frame[1] = LENGTH_64;
  frame.writeUInt32BE(0, 2);
  frame.writeUInt32BE(length, 6);
  return 10;
}
