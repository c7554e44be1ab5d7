/**
 * Publishes on their way to the owners of their channels. Those for one peer in one turn of the event loop are
 * packed together (bytes.ts):
 *
 *   (req−previous(zigzag)  hops  ageMs  toNode  entry)*
 *
 * `hops` also carries the bit `FOLLOWS_STALL`.
 */

import { ByteReader, ByteWriter, NAME_LENGTH_BYTES_MAX, UINT_BYTES_MAX } from '../bytes.js';
import { type EntryBytes, lengthOf } from '../entry/entry-head.js';
import type { NodeId } from '../ids.js';

const FOLLOWS_STALL = 0x40;
const NODE_ID_BYTES_MAX = 64;
/** The maximum size of the fields before the entry. */
const FIELDS_BYTES_MAX = 3 * UINT_BYTES_MAX + NAME_LENGTH_BYTES_MAX + NODE_ID_BYTES_MAX;

export interface Forward {
  /** The sender's number for the publish, which the answer repeats; 0 for an ephemeral message, which gets no answer. */
  readonly req: number;
  /** Number of nodes that have forwarded it, including the sender. */
  readonly hops: number;
  /** The time since the first attempt to publish it. */
  readonly ageMs: number;
  /** A node has read it right after a stall, so it may be older than `ageMs`. */
  readonly followsStall?: boolean;
  /** Set for an ephemeral message that goes only to the readers on that node, whichever node owns the channel. */
  readonly toNode: NodeId | null;
  /** The entry, which has no log, number or stamp yet (../entry/entry-bytes.ts). */
  readonly entry: EntryBytes;
}

export class ForwardsWriter extends ByteWriter {
  #lastReq = 0;

  override clear(): void {
    super.clear();
    this.#lastReq = 0;
  }

  add({ req, hops, ageMs, followsStall, toNode, entry }: Forward): void {
    const length = lengthOf(entry);
    this.reserve(FIELDS_BYTES_MAX + length);
    this.zigzag(req - this.#lastReq);
    this.#lastReq = req;
    this.uint(followsStall ? hops + FOLLOWS_STALL : hops);
    this.uint(ageMs);
    this.text(toNode ?? '');
    this.at += entry.buffer.copy(this.buffer, this.at, entry.start, entry.start + length);
  }
}

export class ForwardsReader extends ByteReader {
  #lastReq = 0;

  /** Null at the end. `readForwarded` checks the entry's content later. @throws Error if the bytes are malformed */
  next(): Forward | null {
    if (this.atEnd) return null;
    this.#lastReq += this.zigzag();
    const hops = this.uint();
    const ageMs = this.uint();
    const toNode = (this.text(NODE_ID_BYTES_MAX) as NodeId) || null;
    const entry = { buffer: this.buffer, start: this.readOffset };
    this.skip(lengthOf(entry));
    const forward = { req: this.#lastReq, hops, ageMs, toNode, entry };
    return hops & FOLLOWS_STALL ? { ...forward, hops: hops - FOLLOWS_STALL, followsStall: true } : forward;
  }
}
