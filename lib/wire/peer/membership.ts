/** Messages about the members of the cluster, with the numbers 1 to 19. */

import { LIMITS } from '../../base/limits.js';
import type { NodeId } from '../ids.js';
import { bytes, fail, list, text, uint } from './fields.js';
import { codecOf, indexIn, listOf, type MessageOf, record, textUpTo, type ValueOf } from './layouts.js';

/** The states that a node signs for itself. Others, such as failed, are claims of other nodes. */
export type SignedState = 'joining' | 'alive' | 'draining' | 'left';

/** A node's description of itself, signed with its key. Every change gets a new (generation, incarnation). */
export type MemberRecord = ValueOf<typeof member>;
const member = record(
  {
    id: nodeId,
    /** Ed25519 public key; `id` is derived from it. */
    key: exactBytes(32),
    generation: uint,
    /** Only the member itself raises it, to change a field or to refute a claim. */
    incarnation: uint32,
    state: indexIn<SignedState>(['joining', 'alive', 'draining', 'left']),
    /** Where clients and peers reach the node. */
    url: nodeUrl,
    weight,
    zone: textUpTo(LIMITS.zoneBytesMax),
    version: textUpTo(LIMITS.versionBytesMax),
    signature: exactBytes(64),
  },
  /* lengthMax */ 10,
);

export type ClaimKind =
  | 'suspect' // the member did not answer
  | 'refused' // its address refuses connections
  | 'failed' // it did not refute the suspicion in time
  | 'forgotten'; // it failed or left so long ago that its slots are assigned to other nodes

/** What other nodes say about a member at this (generation, incarnation). A higher incarnation refutes the claim. */
export type Claim = ValueOf<typeof claim>;
const claim = record({
  kind: indexIn<ClaimKind>(['suspect', 'refused', 'failed', 'forgotten']),
  id: nodeId,
  generation: uint,
  incarnation: uint32,
  /** The 1 to 4 nodes whose own probes led to the claim, beginning with the one that reported first. */
  reporters: { isRest: true, read: reporters, write: (ids) => ids },
});

/**
 * Two nodes compare the members that they know as in a Merkle tree, by the hash of their ids. All members whose hash begins with
 * the first `bits` bits of `prefix` are divided into 16 parts, and `digests` has one digest for each. Only parts that differ are
 * compared further.
 */
export type SyncPart = ValueOf<typeof syncPart>;
const syncPart = record({ bits: partBits, prefix: uint32, digests: { read: digests, write: packWords } }, 3);

/** All members that a node knows in a small part, each with 32 bits of the hash of its state. */
export interface SyncList {
  readonly bits: number;
  readonly prefix: number;
  readonly entries: readonly (readonly [id: NodeId, hash: number])[];
}

const ID = /^[a-z2-7]{20}$/;
const ID_CHARS = 20;
/** Without credentials, query and fragment. */
const NODE_URL = /^https?:\/\/[^\s\p{Cc}"'<>\\@?#]+$/iu;

const syncList = { read: unpackList, write: packList };

const MESSAGES = {
  ping: [1, { seq: uint32 }],
  ack: [2, { seq: uint32 }],
  /** Asks the receiver to ping `target`, and to answer with `indirect-ack`, or with `nack` if `target` does not reply in time. */
  'ping-request': [3, { seq: uint32, target: nodeId }],
  'indirect-ack': [4, { seq: uint32 }],
  nack: [5, { seq: uint32 }],
  /** Gossip. */
  news: [6, { records: listOf(member, LIMITS.newsRecordsMax), claims: listOf(claim, LIMITS.newsClaimsMax) }],
  /** Starts or continues a comparison; `count` is the number of members that the sender knows. */
  sync: [
    7,
    {
      count: uint32,
      parts: listOf(syncPart, LIMITS.syncPartsMax),
      lists: listOf(syncList, LIMITS.syncListsMax),
    },
  ],
  /** Asks for the records and claims about these members. */
  want: [8, { ids: listOf(nodeId, LIMITS.syncEntriesMax) }],
} as const;

export type MembershipMessage = MessageOf<typeof MESSAGES>;
export const { encode: encodeMembership, decode: decodeMembership } = codecOf(MESSAGES);

export const packRecord = member.write;
/** Does not check the signature. @throws MalformedFrame if a field is malformed */
export const unpackRecord: (value: unknown) => MemberRecord = member.read;

function weight(value: unknown): number {
  const weight = uint32(value);
  return weight >= 1 && weight <= LIMITS.weightMax ? weight : fail('weight out of range');
}

function reporters(value: unknown): readonly NodeId[] {
  const ids = list(value, LIMITS.reportersMax).map(nodeId);
  return ids.length > 0 ? ids : fail('a claim without reporters');
}

function digests(value: unknown): readonly number[] {
  const words = unpackWords(value);
  return words.length === 16 ? words : fail('a part has 16 digests');
}

/** The ids are joined into one string, and the hashes into one array of bytes. */
function packList({ bits, prefix, entries }: SyncList): unknown[] {
  return [bits, prefix, entries.map(([id]) => id).join(''), packWords(entries.map(([, hash]) => hash))];
}

function unpackList(value: unknown): SyncList {
  const [bits, prefix, joinedIds, packedHashes] = list(value, 4);
  const hashes = unpackWords(packedHashes);
  const ids = text(joinedIds, LIMITS.syncEntriesMax * ID_CHARS);
  if (ids.length !== hashes.length * ID_CHARS) fail('ids and hashes differ in number');
  return {
    bits: partBits(bits),
    prefix: uint32(prefix),
    entries: hashes.map((hash, i) => [nodeId(ids.slice(i * ID_CHARS, (i + 1) * ID_CHARS)), hash] as const),
  };
}

/** Unsigned 32-bit numbers, big-endian. */
function packWords(words: readonly number[]): Uint8Array {
  const out = new Uint8Array(words.length * 4);
  const view = new DataView(out.buffer);
  for (let i = 0; i < words.length; i++) view.setUint32(i * 4, words[i]!);
  return out;
}

function unpackWords(value: unknown): number[] {
  if (!(value instanceof Uint8Array) || value.length % 4 !== 0 || value.length > LIMITS.syncEntriesMax * 4)
    fail('not a list of words');
  const view = new DataView(value.buffer, value.byteOffset, value.byteLength);
  return Array.from({ length: value.length / 4 }, (_, i) => view.getUint32(i * 4));
}

function partBits(value: unknown): number {
  const bits = uint32(value);
  // a part is divided into 16, which takes 4 more bits
  if (bits > 32 || bits % 4 !== 0) fail('no such part');
  return bits;
}

export function nodeId(value: unknown): NodeId {
  if (typeof value !== 'string' || !ID.test(value)) fail('not a node id');
  return value as NodeId;
}

function uint32(value: unknown): number {
  if (typeof value !== 'number' || value >>> 0 !== value) fail('not a 32-bit number');
  return value;
}

/** Reads a copy, so that the whole frame need not stay in memory. */
function exactBytes(length: number): (value: unknown) => Uint8Array {
  return (value) => (bytes(value).length === length ? Uint8Array.from(bytes(value)) : fail(`not ${length} bytes`));
}

/** Nodes connect to this URL and redirect clients to it. */
function nodeUrl(value: unknown): string {
  const url = text(value, LIMITS.urlBytesMax);
  if (!NODE_URL.test(url)) fail('not the URL of a node');
  return url;
}
