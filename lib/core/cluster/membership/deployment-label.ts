/**
 * A member's deployment is in the `version` of its record, as in `1.2.0+v42`. A field of its own would change
 * the format of records, between nodes and on disk.
 */
import type { MemberRecord } from '../../../wire/peer/membership.js';
import { hashText, hex32 } from './hash.js';

/** Leaves 15 of the field's 32 bytes for the release. */
const SHORT_NAME = /^[\w.-]{1,16}$/;

/** A name that does not fit is replaced by its first seven letters and digits, and a hash. */
export function labelledVersion(release: string, deployment: string): string {
  if (deployment === '') return release;
  if (SHORT_NAME.test(deployment)) return `${release}+${deployment}`;
  return `${release}+${deployment.replace(/\W/g, '').slice(0, 7)}.${hex32(hashText(deployment, 0))}`;
}

export function releaseOf({ version }: MemberRecord): string {
  return version.split('+')[0]!;
}

/** Returns '' if the member has no label. All such members count as one deployment. */
export function deploymentOf({ version }: MemberRecord): string {
  return version.split('+')[1] ?? '';
}
