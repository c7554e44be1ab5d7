/** Whether a node that shuts down has another node to give its data to. */
import { isLive, type Member } from '../../../core/cluster/membership/types.js';
import type { Core } from '../../../core/core.js';
import type { Restored } from '../../../core/log/ports.js';

/** A member that has gone within this time may be restarting. */
const RESTART_MS = 30_000;

export const LAST_COPY_WARNING =
  'no other node stays, so the last copy of all messages, keys and jobs is discarded; ' +
  'to keep them, set --data, or stop a node only once another one answers /readyz with 200';

export function hasPeers(core: Core): boolean {
  return othersOf(core).some(isLive);
}

/**
 * A node that is stopped while it joins announces that it leaves, or its peers would count it as failed. With history on
 * disk it just stops, because it has not handed that over, so its peers should expect it back.
 */
export function announcesAbortedJoin(core: Core, restored: Restored | null): boolean {
  return hasPeers(core) && (restored?.channels ?? 0) === 0;
}

/** Whether no other node serves, but one is joining or may be about to. */
export function expectsSuccessor(core: Core, now: number): boolean {
  const others = othersOf(core);
  if (others.some((member) => isLive(member) && member.record.state !== 'joining')) return false;
  return others.some((member) => isLive(member) || now - member.stateSince < RESTART_MS);
}

export function hasStayingPeer(core: Core): boolean {
  return othersOf(core).some((member) => isLive(member) && member.record.state !== 'draining');
}

export function hasData({ channels: { store } }: Core): boolean {
  return store.slots.some(({ logs, number }) => logs.some(({ count }) => count > 0) || store.keys.keepsIn(number));
}

function othersOf(core: Core): Member[] {
  return core.membership.members().filter(({ id }) => id !== core.id);
}
