/**
 * The signed bytes of a member's record, and the order of its versions. A version is (generation, incarnation). The generation
 * rises with each start of the node and is compared first, so the record of a restarted node wins over all news about its
 * previous process. Only the member itself can create its record, so there are never two different records of one version.
 */
import type { MemberRecord } from '../../../wire/peer/membership.js';

/** Signed with each record, so that no signature for another purpose or format is valid for it. */
const SIGNATURE_CONTEXT = 'halod member 1';
const encoder = new TextEncoder();

export interface RecordVersion {
  readonly generation: number;
  readonly incarnation: number;
}

/** Negative if `a` is older than `b`, zero if they are equal, and positive if `a` is newer. */
export function compareVersions(a: RecordVersion, b: RecordVersion): number {
  return a.generation - b.generation || a.incarnation - b.incarnation;
}

/** The bytes that are signed. Each field is written as `length:text,`, so that different records always have different bytes. */
export function signedBytes(cluster: string, record: Omit<MemberRecord, 'signature'>): Uint8Array {
  const fields = [
    SIGNATURE_CONTEXT,
    cluster,
    record.id,
    Buffer.from(record.key).toString('hex'),
    String(record.generation),
    String(record.incarnation),
    record.state,
    record.url,
    String(record.weight),
    record.zone,
    record.version, // of the software
  ];
  return encoder.encode(fields.map((field) => `${field.length}:${field},`).join(''));
}
