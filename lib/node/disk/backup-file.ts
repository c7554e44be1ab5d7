/**
 * What a backup has besides the header and the records of a history file. Since format 5 its last record is an end mark in JSON,
 * and the header of one node's backup also describes that node. No record of history (wire/peer/push.ts) begins like an end mark,
 * because those bytes would be invalid flags there.
 */
import type { StorageOptions } from '../../config/storage-options.js';
import { decodeRevocations, encodeRevocations, type Revocation } from '../../wire/peer/revocations.js';
import { type Header, headerOf, type JournalScope } from './header.js';

const FORMAT_WITH_END_MARK = 5;
const END_MARK_START = Buffer.from('{"halod":"end",');

export interface LackingNode {
  readonly id: string;
  readonly url: string;
  /** Completes a sentence about the node, such as "has failed". */
  readonly reason: string;
}

/** A node at the moment when it begins its backup. */
export interface BackupSource {
  readonly id: string;
  /** The node has entries that are on their way to the holders of their slots, and leaves them out once they have arrived. */
  readonly isHandingOver: boolean;
  /** Whether the node accepts publishes while fewer than `acks` nodes are up. */
  readonly whenShort: StorageOptions['whenShort'];
  /** Absent nodes that may hold the only copies of a message, because they failed together or stopped last. */
  readonly lost: readonly LackingNode[];
  /** The records that follow are an inventory (backup-slots.ts), and no history. */
  readonly isInventory?: true;
}

export interface EndMark {
  /** The nodes whose history the backup does not have. */
  readonly lacks: readonly LackingNode[];
  /** The backup has every message that was acknowledged before it began. */
  readonly isWhole: boolean;
  /** The options of each node that was read. Those of nodes before format 5 have only `copies` and `acks`. */
  readonly options: readonly Partial<StorageOptions>[];
  /** Null in a backup of nodes before format 5. */
  readonly revocations: readonly Revocation[] | null;
}

export function hasEndMark({ records }: Header): boolean {
  return records !== null && records >= FORMAT_WITH_END_MARK;
}

export function sourceHeaderOf(scope: JournalScope, source: BackupSource): Buffer {
  return Buffer.from(JSON.stringify({ ...JSON.parse(headerOf(scope).toString()), source }));
}

/** `header` is a record that `parseHeader` has accepted. Null unless it is from a node's answer. */
export function parseSource(header: Uint8Array): BackupSource | null {
  return JSON.parse(Buffer.from(header).toString()).source ?? null;
}

export function endMarkOf({ revocations: items, ...others }: EndMark): Buffer {
  // revocations are stored as the message that peers exchange, whose other fields mean nothing here
  const revocations = items && encodeRevocations({ type: 'revocations', req: 0, wantsYours: false, items });
  return Buffer.from(JSON.stringify({ halod: 'end', ...others, revocations }));
}

/** Null if the record is one of history. */
export function parseEndMark(record: Uint8Array): EndMark | null {
  if (!END_MARK_START.equals(record.subarray(0, END_MARK_START.length))) return null;
  const { lacks, isWhole, options, revocations } = JSON.parse(Buffer.from(record).toString());
  const message = revocations === null ? null : decodeRevocations(revocations);
  return { lacks, isWhole, options, revocations: message?.type === 'revocations' ? message.items : null };
}
