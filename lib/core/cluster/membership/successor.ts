/** A node that has lost its key comes back with a new id, so only its URL shows which member it replaces. */
import type { MemberRecord } from '../../../wire/peer/membership.js';
import { isLive, type Member } from './types.js';

type Process = Pick<MemberRecord, 'url' | 'generation'>;

/**
 * Whether exactly one live member has the node's URL, and started later. Several live members at one URL are workers
 * that share it, not replacements.
 */
export function hasSuccessor(
  node: Process,
  members: readonly (Pick<Member, 'state'> & { readonly record: Process })[],
): boolean {
  const atUrl = members.filter((member) => isLive(member) && member.record.url === node.url);
  return atUrl.length === 1 && atUrl[0]!.record.generation > node.generation;
}
