/** How the tabs of a user combine into one member. A tab is one client, whose connections may overlap or follow each other. */
import { LIMITS } from '../../../base/limits.js';
import type { PresentMember } from '../../../wire/messages.js';
import type { PresentTab, PresentUser } from '../../../wire/peer/presence.js';

const encoder = new TextEncoder();

/**
 * Returns each tab once, with its latest state. Beyond the limits, it omits the tabs that changed longest ago. The result is ordered by
 * id, because `stateAt` varies with the delay of each long-poll, and a new order would count as a change.
 */
export function listTabs(tabs: readonly PresentTab[]): readonly PresentTab[] {
  if (tabs.length < 2) return tabs;
  const listed = new Map<string, PresentTab>();
  let bytes = 0;
  for (const tab of tabs.toSorted((a, b) => b.stateAt - a.stateAt || byId(a, b))) {
    if (listed.has(tab.id)) continue;
    bytes += encoder.encode(tab.state).length;
    if (listed.size === LIMITS.presenceStatesMax || bytes > LIMITS.presenceStatesBytesMax) break;
    listed.set(tab.id, tab);
  }
  return [...listed.values()].sort(byId);
}

function byId(a: PresentTab, b: PresentTab): number {
  return Number(a.id > b.id) - Number(a.id < b.id);
}

/** Describes a user who is on several nodes. `state` comes from a node where clients see the user, or else it is the later one. */
export function mergeUsers(a: PresentUser, b: PresentUser): PresentUser {
  const prefersB = a.onlyReads === b.onlyReads ? b.stateAt > a.stateAt : a.onlyReads === true;
  return { ...(prefersB ? b : a), tabs: listTabs([...a.tabs, ...b.tabs]) };
}

/** Whether both result in the same member. */
export function looksSame(a: PresentUser, b: PresentUser): boolean {
  const hasSameStates = a.tabs.length === b.tabs.length && a.tabs.every(({ state }, i) => state === b.tabs[i]!.state);
  return a.state === b.state && a.info === b.info && hasSameStates;
}

export function toPresentMember({ user, info, state, tabs }: PresentUser): PresentMember {
  return {
    user,
    ...(info === '' ? {} : { info: JSON.parse(info) as unknown }),
    ...(state === '' ? {} : { state: JSON.parse(state) as unknown }),
    // any client may send null, which must not make other pages throw when they read a field
    states: tabs.map((tab) => JSON.parse(tab.state || 'null') ?? {}),
  };
}
