/**
 * Keeps messages above 64 KiB away from releases up to 1.0.0-rc.4, which would take them for damage. They are refused while such
 * a node is a member. The first one that is accepted switches the cluster for good: from then on, nodes refuse links to
 * those releases, and write files that they do not open.
 *
 * A node announces the switch on each link before it sends a large message there, so every node switches before it holds one.
 */
import { LIMITS } from '../../../base/limits.js';
import { isLive } from '../../../core/cluster/membership/types.js';
import type { Core } from '../../../core/core.js';
import { refusal } from '../../../core/log/append.js';
import { DEAD_LETTER_PREFIX } from '../../../wire/client/groups.js';
import type { AppendResult, NewMessage } from '../../../wire/entry/entry.js';
import { SOURCE_PREFIX } from '../../../wire/names.js';
import { WIRE_WITH_LARGE_MESSAGES } from '../../../wire/peer/announcement.js';

export function isLarge({ channel, data }: NewMessage): boolean {
  const wrapsMessages = channel.startsWith(DEAD_LETTER_PREFIX) || channel.startsWith(SOURCE_PREFIX);
  return Buffer.byteLength(data) > (wrapsMessages ? LIMITS.smallEntryDataBytesMax : LIMITS.dataBytesMax);
}

/** Why the cluster cannot switch yet; null if it can. A failed member counts, because it may only be cut off. */
export function refusalOfLarge(core: Core): AppendResult | null {
  if (core.placement.table.members.length === 0) return refusal('starting');
  const peers = core.membership.members().filter(({ id, state }) => id !== core.id && state !== 'left');
  const old = peers.find(({ id }) => (core.wireOf(id) ?? WIRE_WITH_LARGE_MESSAGES) < WIRE_WITH_LARGE_MESSAGES);
  if (old !== undefined)
    return refusal('not-upgraded', `node ${old.id} cannot store messages larger than 64 KiB; finish the upgrade first`);
  const unknown = peers.find((peer) => isLive(peer) && core.wireOf(peer.id) === undefined);
  if (unknown === undefined) return null;
  return refusal('starting', `it is not known yet whether node ${unknown.id} can store messages larger than 64 KiB`);
}
