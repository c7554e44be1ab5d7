/** Stores on the simulated disk which members a node knows, so that it finds them again after a restart. */

import { decodeSavedMembership, encodeSavedMembership } from '../../../lib/core/cluster/membership/memory.js';
import type { NodePorts } from '../../../lib/core/host/ports.js';
import type { ProcessPorts } from '../world-hosts.js';

export function savedMembershipOn({ disk }: ProcessPorts): NonNullable<NodePorts['savedMembership']> {
  return {
    read: () => {
      const bytes = disk.get('cluster') as Uint8Array | undefined;
      return bytes === undefined ? null : decodeSavedMembership(bytes);
    },
    write: (saved) => void disk.set('cluster', encodeSavedMembership(saved)),
  };
}
