/**
 * A member's deployment is in the `version` of its record, as in `1.2.0+v42`. A newcomer adds a third part, as in `1.2.0+v42+3` or
 * `1.2.0++3`. Fields of their own would change the format of records, between nodes and on disk.
 */
import type { MemberRecord } from '../../../wire/peer/membership.js';
import { hashText, hex32 } from './hash.js';

/** These two leave 11 of the field's 32 bytes for the release. */
const SHORT_NAME = /^[\w.-]{1,16}$/;
const FORMER_SIZE_MAX = 999;

/** A name that does not fit is replaced by its first seven letters and digits, and a hash. */
export function labelledVersion(release: string, deployment: string): string {
  if (deployment === '') return release;
  if (SHORT_NAME.test(deployment)) return `${release}+${deployment}`;
  return `${release}+${deployment.replace(/\W/g, '').slice(0, 7)}.${hex32(hashText(deployment, 0))}`;
}

export function releaseOf({ version }: MemberRecord): string {
  return version.split('+')[0]!;
}

export function runsFirstRelease(record: MemberRecord): boolean {
  return releaseOf(record).startsWith('1.');
}

/** Returns '' if the member has no label. All such members count as one deployment. */
export function deploymentOf({ version }: MemberRecord): string {
  return version.split('+')[1] ?? '';
}

/** Marks a node as a newcomer (newcomer.ts). `formerSize` is the size of its cluster before the present newcomers came. */
export function newcomerVersion(version: string, formerSize: number): string {
  const [release, deployment = ''] = version.split('+');
  return `${release}+${deployment}+${Math.min(formerSize, FORMER_SIZE_MAX)}`;
}

export function isNewcomer({ version }: MemberRecord): boolean {
  return version.split('+').length > 2;
}

/** Returns 0 if the member is not a newcomer, or has not finished joining. */
export function formerSizeOf({ version }: MemberRecord): number {
  return Number(version.split('+')[2]) || 0;
}
