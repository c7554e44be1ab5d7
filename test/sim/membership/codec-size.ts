/**
 * Computes the size in bytes of a frame with one membership message without encoding it, because a simulated world sends
 * millions of frames. Sizes include the header that MessagePack puts before each value. A test compares the sizes with the
 * real codec.
 */
import type { Claim, MemberRecord, MembershipMessage } from '../../../lib/wire/peer/membership.js';

/** What comes before the message: an array header and two digests, each a text of 16 characters. */
export const FRAME_HEADER_BYTES = 35;
/** The header of an array with fewer than 16 elements. */
const ARRAY_HEADER_BYTES = 1;
/** The number that stands for the type of a message, the state of a member or the kind of a claim. */
const CODE_BYTES = 1;
const MESSAGE_HEADER_BYTES = ARRAY_HEADER_BYTES + CODE_BYTES;
/** A node id is a string of 20 characters. */
const ID_BYTES = 21;
/** Both a signature and the digests of a sync part have 64 bytes. */
const BYTES_64 = 66;
/** A public key has 32 bytes. */
const KEY_BYTES = 34;

export function sizeOfMessage(m: MembershipMessage): number {
  switch (m.type) {
    case 'ping':
    case 'ack':
    case 'indirect-ack':
    case 'nack':
      return MESSAGE_HEADER_BYTES + numberSize(m.seq);
    case 'ping-request':
      return MESSAGE_HEADER_BYTES + numberSize(m.seq) + ID_BYTES;
    case 'news': {
      let size = MESSAGE_HEADER_BYTES + arrayHeaderSize(m.records.length) + arrayHeaderSize(m.claims.length);
      for (const record of m.records) size += recordSize(record);
      for (const claim of m.claims) size += claimSize(claim);
      return size;
    }
    case 'sync': {
      let size =
        MESSAGE_HEADER_BYTES + numberSize(m.count) + arrayHeaderSize(m.parts.length) + arrayHeaderSize(m.lists.length);
      for (const part of m.parts)
        size += ARRAY_HEADER_BYTES + numberSize(part.bits) + numberSize(part.prefix) + BYTES_64;
      for (const list of m.lists) {
        const n = list.entries.length;
        // all ids in one string, and a digest of 4 bytes for each
        size +=
          ARRAY_HEADER_BYTES + numberSize(list.bits) + numberSize(list.prefix) + textSize(n * 20) + bytesSize(n * 4);
      }
      return size;
    }
    case 'want':
      return MESSAGE_HEADER_BYTES + arrayHeaderSize(m.ids.length) + m.ids.length * ID_BYTES;
  }
}

const recordSizes = new WeakMap<MemberRecord, number>();

function recordSize(r: MemberRecord): number {
  let size = recordSizes.get(r);
  if (size === undefined) {
    size =
      ARRAY_HEADER_BYTES + ID_BYTES + KEY_BYTES + numberSize(r.generation) + numberSize(r.incarnation) + CODE_BYTES;
    size += textSize(r.url.length) + numberSize(r.weight) + textSize(r.zone.length) + textSize(r.version.length);
    size += BYTES_64;
    recordSizes.set(r, size);
  }
  return size;
}

function claimSize(c: Claim): number {
  const versionSize = numberSize(c.generation) + numberSize(c.incarnation);
  return ARRAY_HEADER_BYTES + CODE_BYTES + ID_BYTES + versionSize + c.reporters.length * ID_BYTES;
}

/** The size of an integer. */
function numberSize(n: number): number {
  if (n < 128) return 1;
  if (n < 256) return 2;
  if (n < 65_536) return 3;
  return n < 0x1_0000_0000 ? 5 : 9;
}

function arrayHeaderSize(n: number): number {
  return n < 16 ? 1 : 3;
}

/** The size of a text of `n` ASCII characters. */
function textSize(n: number): number {
  if (n < 32) return 1 + n;
  return (n < 256 ? 2 : n < 65_536 ? 3 : 5) + n;
}

/** The size of `n` bytes of binary data. */
function bytesSize(n: number): number {
  return (n < 256 ? 2 : n < 65_536 ? 3 : 5) + n;
}
