/** The parts of the core that feeds call. */
import type { Entry } from '../../wire/entry.js';
import type { Basics } from '../basics.js';
import type { Channels } from '../channel/channels.js';
import type { ClusterClock } from '../clock.js';
import type { LocalReads } from '../history/local-reads.js';
import type { RemoteReads } from '../history/remote-reads.js';
import type { PeerNetwork } from '../peer-network.js';
import type { Placement } from '../placement.js';

export interface FeedParts extends Pick<Basics, 'self' | 'slices'> {
  readonly clock: Pick<ClusterClock, 'atPeer'>;
  readonly network: Pick<PeerNetwork, 'sendRouting'>;
  readonly placement: Pick<Placement, 'slotOf' | 'ownerOf' | 'isHolder'>;
  readonly channels: Pick<Channels, 'serves' | 'hurry' | 'isReadable'>;
  readonly localReads: Pick<LocalReads, 'read' | 'head' | 'hasNews' | 'hasEnded'>;
  readonly remoteReads: RemoteReads;
  readonly heavyKeyUsers: { take(message: Entry): boolean };
  readonly presence: {
    isTracked(channel: string): boolean;
    onFeedMovedHere(channel: string): void;
  };
}
