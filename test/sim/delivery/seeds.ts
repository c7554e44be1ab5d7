/** Runs that failed until a bug in the product or the simulator was fixed: seed, profile (crowded.ts, scenario.ts) and bug. */
import type { DeliveryProfile } from './scenario.js';

export const REGRESSIONS: readonly (readonly [number, DeliveryProfile, string])[] = [
  [28, 'noisy', 'a node that restarted while it was cut off reported logs as unknown too soon'],
  [71, 'noisy', 'the simulated network lost frames in the middle of a stream during a cut'],
  [161, 'triggered', 'a reader got duplicates of its messages while the logs of two owners were merged'],
  [275, 'noisy', "the position of a message did not begin with the message's own entry"],
  [3, 'noisy', 'the simulated network reused a link that one end had closed'],
  [13, 'noisy', 'a dial that failed late closed a link that another dial had opened'],
  [5, 'short-history', 'the checker did not know all entries of a message, and so missed that a gap covered it'],
  [264, 'short-history', 'for the same reason, the checker counted messages as lost'],
  [387, 'short-history', 'the checker applied the gap of a long-poll to the messages of the same answer'],
  [393, 'short-history', 'an owner removed the messages that it had stored first instead of those published first'],
  [4, 'small-side', 'the checker expected a gap in place of a message that its publisher had given up'],
  [1010, 'one-node', 'the simulated node mistook a message on a closed connection for one from another user'],
  [2034, 'crowded', 'the check of copies expected other nodes to keep a message beyond their limit'],
  [2121, 'outage', 'a restarted node mistook the answer to a query of its previous process for the answer to its own'],
  [6008, 'small-side', 'a message arrived too late to be stored, and its duplicate was delivered as if it were new'],
  [60073, 'short-history', 'the checker thought a message was acknowledged before a node answered with its history'],
  [60069, 'small-side', 'the scenario restarted together the only two nodes that had a message'],
  [60585, 'split', 'after a partition, a reader did not wait for the log that shows which messages are duplicates'],
  [
    70229,
    'planned',
    'a node with a wrong clock stored messages before it had compared clocks, and they expired too soon',
  ],
  [70080, 'crowded', 'history listed a message twice if three owners had stored it'],
  [75302, 'crowded', 'the checker did not allow a repeated message after retention removed one of its two entries'],
  [16, 'keys', 'a new owner never moved readers past the removed end of an earlier log'],
  [35, 'triggered', 'the scenario stopped more nodes than halod promises to survive'],
];
