/** Counts machines instead of identities. A node without a stored key leaves a failed member behind with each crash. */
import { isLive, type Member } from './types.js';

/** Each live member is a machine. Failed members are one for each URL that no live member has taken over. */
export function countMachines(members: readonly Member[]): number {
  const live = members.filter(isLive);
  const vacated = new Set(members.map(({ record }) => record.url));
  for (const { record } of live) vacated.delete(record.url);
  return live.length + vacated.size;
}
