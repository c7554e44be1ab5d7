/**
 * Scans MessagePack before it is decoded. It refuses everything that could make the decoder allocate or recurse without limit:
 * deep nesting, too many elements, lengths past the end, bytes after it, and extension types (msgpackr compiles code for some).
 */
import { HalodError } from '../base/errors.js';
import { LIMITS } from '../base/limits.js';

/** The number of values still to come at each open level; level 0 is the frame. Scans are synchronous, so they can share it. */
const remaining = new Uint32Array(LIMITS.msgpackDepthMax + 1);

/**
 * `checksText`: also refuses strings that are not UTF-8, which the decoder would turn into other strings.
 * @throws HalodError `bad-request` or `too-large`
 */
export function scanMsgpack(
  bytes: Uint8Array,
  elementsMax: number = LIMITS.msgpackElementsMax,
  { checksText } = { checksText: false },
): void {
  const end = bytes.length;
  let level = 0;
  let elements = 0;
  let at = 0;
  remaining[0] = 1;
  while (level >= 0) {
    if (remaining[level] === 0) {
      level--;
      continue;
    }
    remaining[level]!--;
    if (at >= end) throw malformed('it ends too early');
    if (++elements > elementsMax) throw new HalodError('too-large', `a frame has more than ${elementsMax} values`);
    const head = bytes[at++]!;
    const kind = KINDS[head];
    if (!kind) throw malformed('it holds an extension type');
    const { lengthBytes } = kind;
    if (at + lengthBytes > end) throw malformed('it ends too early');
    let { length } = kind;
    for (let i = 0; i < lengthBytes; i++) length = length * 256 + bytes[at++]!;
    const isScalar = kind.valuesPerItem === 0;
    if (isScalar) {
      at += length;
      if (at > end) throw malformed('a length reaches past its end');
      if (checksText && isString(head) && !isUtf8(bytes, at - length, at)) throw malformed('a string is not UTF-8');
    } else if (length > 0) {
      const values = length * kind.valuesPerItem;
      // each value takes at least one byte
      if (values > end - at) throw malformed('a length reaches past its end');
      if (++level > LIMITS.msgpackDepthMax) {
        throw new HalodError('bad-request', `a frame is nested deeper than ${LIMITS.msgpackDepthMax} levels`);
      }
      remaining[level] = values;
    }
  }
  if (at !== end) throw malformed('bytes are left over');
}

const STRICT_UTF8 = new TextDecoder('utf-8', { fatal: true });

function isString(head: number): boolean {
  return (head >= 0xa0 && head < 0xc0) || (head >= 0xd9 && head <= 0xdb);
}

/** Most strings are short and ASCII, for which a loop is faster than a call into the runtime. */
function isUtf8(bytes: Uint8Array, from: number, to: number): boolean {
  let at = from;
  while (at < to && bytes[at]! < 0x80) at++;
  try {
    if (at < to) STRICT_UTF8.decode(bytes.subarray(at, to));
    return true;
  } catch {
    return false;
  }
}

type LengthBytes = 0 | 1 | 2 | 4;

/** What the first byte of a value, its head, says about the value. */
interface HeadKind {
  /** Number of bytes after the head that contain the length. */
  readonly lengthBytes: LengthBytes;
  /** The length, if the head determines it; otherwise 0. */
  readonly length: number;
  /** 0: the length counts bytes. 1: it counts the elements of a list. 2: it counts the pairs of a map. */
  readonly valuesPerItem: 0 | 1 | 2;
}

/** One object for each head byte, so that a scan allocates nothing. */
const KINDS: readonly (HeadKind | null)[] = Array.from({ length: 256 }, (_, head) => kindOfHead(head));

function kindOfHead(head: number): HeadKind | null {
  const bytes = (lengthBytes: LengthBytes, length = 0): HeadKind => ({ lengthBytes, length, valuesPerItem: 0 });
  const list = (lengthBytes: LengthBytes, length = 0): HeadKind => ({ lengthBytes, length, valuesPerItem: 1 });
  const map = (lengthBytes: LengthBytes, length = 0): HeadKind => ({ lengthBytes, length, valuesPerItem: 2 });
  const fixed = (length: number): HeadKind => bytes(0, length);
  // small numbers, maps, lists and strings have their value or length in the head
  if (head < 0x80 || head >= 0xe0) return fixed(0);
  if (head < 0x90) return map(0, head & 0x0f);
  if (head < 0xa0) return list(0, head & 0x0f);
  if (head < 0xc0) return fixed(head & 0x1f);
  // null, false, true
  if (head === 0xc0 || head === 0xc2 || head === 0xc3) return fixed(0);
  // Each remaining type has consecutive heads, one for each size.
  const types: readonly (readonly [firstHead: number, sizes: readonly HeadKind[]])[] = [
    [0xc4, [bytes(1), bytes(2), bytes(4)]], // binary data
    [0xca, [fixed(4), fixed(8)]], // floats
    [0xcc, [fixed(1), fixed(2), fixed(4), fixed(8)]], // unsigned integers
    [0xd0, [fixed(1), fixed(2), fixed(4), fixed(8)]], // signed integers
    [0xd9, [bytes(1), bytes(2), bytes(4)]], // strings
    [0xdc, [list(2), list(4)]],
    [0xde, [map(2), map(4)]],
  ];
  for (const [first, sizes] of types) if (head >= first && head < first + sizes.length) return sizes[head - first]!;
  // 0xc1 is never used, and all others are extensions, which messages do not need
  return null;
}

function malformed(why: string): HalodError {
  return new HalodError('bad-request', `invalid MessagePack: ${why}`);
}
