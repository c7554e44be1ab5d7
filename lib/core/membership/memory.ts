/**
 * The other members of the cluster, which a node stores for its next start. Otherwise the first node back after an outage
 * would believe that it is alone.
 */
import { Packr, Unpackr } from 'msgpackr';
import { LIMITS } from '../../wire/limits.js';
import { type MemberRecord, packRecord, unpackRecord } from '../../wire/membership.js';

const MAGIC = 'halod members 1';

export interface SavedMembership {
  readonly members: readonly MemberRecord[];
  /** This node left the cluster before it stopped. The members stayed, so they may have newer history than this node. */
  readonly hasLeft: boolean;
}

const packr = new Packr({ useRecords: false, largeBigIntToFloat: true });
const unpackr = new Unpackr({ useRecords: false, mapsAsObjects: true });

export function encodeSavedMembership({ members, hasLeft }: SavedMembership): Uint8Array {
  return new Uint8Array(packr.pack([MAGIC, hasLeft, members.map(packRecord)]));
}

/** @throws Error if the bytes do not come from `encodeSavedMembership` */
export function decodeSavedMembership(bytes: Uint8Array): SavedMembership {
  const value: unknown = unpackr.unpack(bytes);
  if (!Array.isArray(value) || value.length !== 3) throw new Error('not a list of members');
  const [magic, hasLeft, members] = value as unknown[];
  if (magic !== MAGIC || typeof hasLeft !== 'boolean') throw new Error('not a list of members');
  if (!Array.isArray(members) || members.length > LIMITS.membersMax) throw new Error('not a list of members');
  return { members: members.map(unpackRecord), hasLeft };
}
