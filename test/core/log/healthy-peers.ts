import type { PeerFacts } from '../../../lib/core/log/ports.js';

export const HEALTHY_PEERS: PeerFacts = {
  isRefusing: () => false,
  members: () => [],
  isSuspected: () => false,
  isReplaced: () => false,
  repairs: () => ({
    wasRepairedWith: () => false,
    isRetired: () => false,
    isOutlived: () => false,
  }),
  unreachableMembers: () => new Set(),
  mayHaveOldFrames: () => false,
  hadFaultSince: () => false,
};
