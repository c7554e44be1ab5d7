/**
 * A frame between nodes, in MessagePack: [digest of the known members, iteration, …messages]. Every message is a positional array
 * that begins with the number of its type.
 */
import { Packr, RESET_BUFFER_MODE, Unpackr } from 'msgpackr';
import { MalformedFrame } from './errors.js';
import { LIMITS } from './limits.js';
import { scanMsgpack } from './msgpack-scan.js';
import type { EncodedMessage } from './routing.js';

/** More than this is sent as several frames, so that a large transfer does not delay the messages after it. */
export const FRAME_BYTES_TARGET = 1024 * 1024;

/** msgpackr writes frames into a buffer of this size. */
const PACK_BUFFER_BYTES = 64 * 1024;

const DIGEST_CHARS_MAX = 16;

export interface PeerFrame {
  readonly viewDigest: string;
  readonly iteration: string;
  readonly messages: readonly EncodedMessage[];
}

const packr = new Packr({ useRecords: false, largeBigIntToFloat: true });
const unpackr = new Unpackr({ useRecords: false, mapsAsObjects: true });

export function encodeFrame(viewDigest: string, iteration: string, messages: readonly EncodedMessage[]): Uint8Array {
  // copied, so that msgpackr can use its buffer again: each new one is so large that it needs new pages from the system
  const bytes = Buffer.from(packr.pack([viewDigest, iteration, ...messages], RESET_BUFFER_MODE));
  // after a large frame msgpackr would keep a buffer of four times its size, so give it a small one again
  if (bytes.length > FRAME_BYTES_TARGET) packr.useBuffer(Buffer.allocUnsafe(PACK_BUFFER_BYTES));
  return bytes;
}

/** @throws Error if the bytes are not a valid frame */
export function decodeFrame(bytes: Uint8Array): PeerFrame {
  if (bytes.length > LIMITS.peerFrameBytesMax) throw new MalformedFrame('frame over its limit');
  // reject record types first, because msgpackr would compile a function for each: 68 kB of them block for half a second
  scanMsgpack(bytes, LIMITS.peerFrameValuesMax);
  const array: unknown = unpackr.unpack(bytes);
  if (!Array.isArray(array) || array.length < 2) throw new MalformedFrame('a frame must be an array');
  const [viewDigest, iteration, ...messages] = array as unknown[];
  if (!isDigest(viewDigest) || !isDigest(iteration)) throw new MalformedFrame('a frame must begin with two digests');
  for (const message of messages) if (!Array.isArray(message)) throw new MalformedFrame('a message must be an array');
  return { viewDigest, iteration, messages: messages as EncodedMessage[] };
}

function isDigest(value: unknown): value is string {
  return typeof value === 'string' && value.length <= DIGEST_CHARS_MAX;
}
