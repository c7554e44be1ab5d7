/** Copies are placed by zone, not by machine. This finds the clusters in which one machine's failure can therefore lose messages. */
import type { NodeOptions } from '../../../config/options.js';

interface NodeLocation {
  readonly url: string;
  readonly zone: string;
}

/**
 * A warning if the nodes on this machine can acknowledge a message by themselves, although the cluster has other machines.
 * `members` are the live ones, including this node. `sharesPort`: the workers of `node:cluster` all have this node's URL.
 */
export function zoneWarning(
  self: NodeLocation & Pick<NodeOptions, 'copies' | 'acks'> & { readonly sharesPort: boolean },
  members: readonly NodeLocation[],
): string | undefined {
  if (self.copies === 1 || members.some(({ zone }) => zone !== self.zone)) return undefined;
  const machine = machineOf(self.url);
  const localUrls = members.map(({ url }) => url).filter((url) => machineOf(url) === machine);
  // after a restart, a node's former process may still be listed with the same URL
  const localCount = self.sharesPort ? localUrls.length : new Set(localUrls).size;
  if (localUrls.length === members.length || localCount < Math.max(2, self.acks)) return undefined;
  const cause = self.zone === '' ? 'no node has a zone' : 'all running nodes have the same zone';
  return `several nodes run on ${machine} and ${cause}, so all copies of a message may be on this machine; set --zone on every node to the name of its machine`;
}

function machineOf(url: string): string {
  const host = URL.canParse(url) ? new URL(url).hostname : url;
  return host === 'localhost' || host === '[::1]' ? '127.0.0.1' : host;
}
