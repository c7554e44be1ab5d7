/** Stores on the simulated disk which members a node knows, so that it finds them again after a restart. */

import type { NodePorts } from '../../../lib/core/api.js';
import { decodeSavedMembership, encodeSavedMembership } from '../../../lib/core/membership/memory.js';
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
