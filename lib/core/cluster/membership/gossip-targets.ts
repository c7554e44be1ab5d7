/** Chooses the peers for gossip: linked peers in turn, so that gossip opens no links. Suspected members are a last resort. */
import type { NodeId } from '../../../wire/ids.js';
import type { Random } from '../../runtime/random.js';
import type { LinkedPeers } from './linked-peers.js';
import type { MembershipView } from './view.js';

/** At most this many links are tried to find enough peers that are not suspected. */
const TRIES_MAX = 32;

/** Returns up to `count` nodes. If there are fewer links than that, it takes all of them, and then any members. */
export function gossipTargets(
  view: MembershipView,
  links: LinkedPeers,
  count: number,
  self: NodeId,
  random: Random,
): readonly NodeId[] {
  const targets: NodeId[] = [];
  const suspects: NodeId[] = [];
  const linked = links.peers.length >= count ? links : undefined;
  // several tries for each target, because a random member may be this node, dead, or already chosen
  const tries = Math.max(3 * count, linked ? Math.min(linked.peers.length, TRIES_MAX) : 0);
  for (let i = 0; i < tries && targets.length < count; i++) {
    const id = linked ? linked.next(random) : (links.peers[i] ?? view.entries[random.below(view.entries.length)]?.id);
    if (id === undefined || id === self) continue;
    // a linked node that is not a member yet gets news too
    const entry = view.get(id);
    if (entry?.state === 'suspect') {
      if (!suspects.includes(id)) suspects.push(id);
    } else if (entry?.live !== false && !targets.includes(id)) targets.push(id);
  }
  return targets.length > 0 ? targets : suspects.slice(0, count);
}
