/**
 * A frame between nodes, in MessagePack: [viewDigest, iteration, …messages]. `viewDigest` is a digest of the members
 * that the sender knows. Every message is an array that begins with the number of its type.
 */
import { Packr, RESET_BUFFER_MODE } from 'msgpackr/pack';
import { Unpackr } from 'msgpackr/unpack';
import { MalformedFrame } from '../../base/errors.js';
import { LIMITS } from '../../base/limits.js';
import { scanMsgpack } from '../msgpack-scan.js';
import { type FrameHead, readFlatFrame, writeFlatFrame } from './flat-frame.js';
import type { EncodedMessage } from './routing.js';

/** More than this is sent as several frames, so that a large transfer does not delay the messages after it. */
export const FRAME_BYTES_TARGET = 1024 * 1024;

const PACKR_BUFFER_BYTES = 64 * 1024;

const DIGEST_CHARS_MAX = 16;

export interface PeerFrame {
  readonly viewDigest: string;
  readonly iteration: string;
  readonly messages: readonly EncodedMessage[];
}

const packr = new Packr({ useRecords: false, largeBigIntToFloat: true });
const unpackr = new Unpackr({ useRecords: false, mapsAsObjects: true });

/** The head of the last frame that was written. Frames from peers usually have the same head. */
let head = headOf('', '');

function headOf(viewDigest: string, iteration: string): FrameHead {
  // the first byte is left out, because it has the length of the list
  return { viewDigest, iteration, bytes: pack([viewDigest, iteration]).subarray(1) };
}

export function encodeFrame(viewDigest: string, iteration: string, messages: readonly EncodedMessage[]): Uint8Array {
  if (viewDigest !== head.viewDigest || iteration !== head.iteration) head = headOf(viewDigest, iteration);
  return writeFlatFrame(head, messages) ?? pack([viewDigest, iteration, ...messages]);
}

function pack(values: readonly unknown[]): Buffer {
  // copy the result, so that msgpackr can reuse its buffer: a new one is so large that it needs fresh pages from the system
  const bytes = Buffer.from(packr.pack(values, RESET_BUFFER_MODE));
  // after a large frame msgpackr would keep a buffer of four times its size, so give it a small one again
  if (bytes.length > FRAME_BYTES_TARGET) packr.useBuffer(Buffer.allocUnsafe(PACKR_BUFFER_BYTES));
  return bytes;
}

/** @throws Error if the bytes are not a valid frame */
export function decodeFrame(bytes: Uint8Array): PeerFrame {
  if (bytes.length > LIMITS.peerFrameBytesMax) throw new MalformedFrame('frame over its limit');
  const array = readFlatFrame(head, bytes) ?? unpack(bytes);
  if (!Array.isArray(array) || array.length < 2) throw new MalformedFrame('a frame must be an array');
  const { 0: viewDigest, 1: iteration } = array as unknown[];
  const messages = array.slice(2) as unknown[];
  if (!isDigest(viewDigest) || !isDigest(iteration)) throw new MalformedFrame('a frame must begin with two digests');
  for (const message of messages) if (!Array.isArray(message)) throw new MalformedFrame('a message must be an array');
  return { viewDigest, iteration, messages: messages as EncodedMessage[] };
}

function unpack(bytes: Uint8Array): unknown {
  // reject msgpackr's record extensions first, because it would compile a function for each: 68 kB of them block for half a second
  scanMsgpack(bytes, LIMITS.peerFrameValuesMax);
  return unpackr.unpack(bytes);
}

function isDigest(value: unknown): value is string {
  return typeof value === 'string' && value.length <= DIGEST_CHARS_MAX;
}
