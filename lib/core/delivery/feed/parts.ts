/** The parts of the core that feeds call. */
import type { Entry } from '../../../wire/entry/entry.js';
import type { AnswerQueues } from '../../cluster/answer-queues.js';
import type { ClusterClock } from '../../cluster/clock.js';
import type { PeerNetwork } from '../../cluster/peer-network.js';
import type { Placement } from '../../cluster/placement.js';
import type { BaseParts } from '../../host/base-parts.js';
import type { Channels } from '../../log/channels.js';
import type { LocalReads } from '../history/local-reads.js';
import type { RemoteReads } from '../history/remote-reads.js';

export interface FeedParts extends Pick<BaseParts, 'self' | 'slices' | 'timers'> {
  readonly clock: Pick<ClusterClock, 'atPeer'>;
  readonly network: Pick<PeerNetwork, 'sendRouting'>;
  readonly answerQueues: AnswerQueues;
  readonly placement: Pick<Placement, 'slotOf' | 'ownerOf' | 'isHolder'>;
  readonly channels: Pick<Channels, 'serves' | 'prioritize' | 'isReadable'>;
  readonly localReads: Pick<LocalReads, 'read' | 'head' | 'hasEntriesAfter' | 'hasEnded' | 'priorityOf'>;
  readonly remoteReads: RemoteReads;
  readonly heavyKeyUsers: { intercept(message: Entry): boolean };
  readonly presence: {
    isTracked(channel: string): boolean;
    onFeedMovedHere(channel: string): void;
  };
}
