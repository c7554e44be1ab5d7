/**
 * Random seeds whose scenarios once failed because of a bug in the product or in a checker, and what the bug was. In these
 * descriptions, a seed is a node that others contact to find the cluster.
 */
import type { OwnershipProfile } from './scenario.js';

export const REGRESSIONS: readonly (readonly [number, OwnershipProfile, string])[] = [
  [105, 'storm', 'a joining node that was suspected got slots before it had joined'],
  [5132, 'single', 'nodes that had just joined gave slots to a member that all others had declared dead'],
  [6, 'churn', 'a joining node that had to leave became draining, and so owned slots'],
  [20310, 'split', 'the checker expected a node that was cut off to know that another one had left'],
  [40123, 'storm', 'the checker did not allow for news that takes a detour around a cut link'],
  [40449, 'churn', 'the checker mistook the death of an earlier process for that of the running one'],
  [40571, 'storm', 'the checker expected the founders of a cluster to know a node that only dead nodes knew'],
  [40668, 'single', 'the checker did not allow for a dial that was still waiting after a partition'],
  [44419, 'storm', 'the checker expected a seed to be dialed at the moment when a partition healed'],
  [48997, 'churn', 'the checker expected nodes to know each other before the seed between them had resumed'],
  [49787, 'storm', 'the checker did not allow for a dial to a seed that had to time out after a partition'],
  [51115, 'storm', 'the checker did not allow for the time to reconnect after the last fault had ended'],
  [51119, 'storm', 'the checker did not allow for a dial that had to time out after a cut between two nodes'],
  [62605, 'churn', 'a simulated dial without an answer blocked later ones, although the peer itself had connected'],
  [61085, 'churn', 'the checker did not count joining nodes, with which a round of probes takes longer'],
];
