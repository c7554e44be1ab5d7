/** The parts that make up the cluster and its channels. The parts above them, such as sessions and presence, may call all of these. */
import type { Basics } from './basics.js';
import type { Channels } from './channel/channels.js';
import type { Directory } from './directory.js';
import type { Feeds } from './feed/feeds.js';
import type { LocalReads } from './history/local-reads.js';
import type { RemoteReads } from './history/remote-reads.js';
import type { Membership } from './membership/membership.js';
import type { PeerNetwork } from './peer-network.js';
import type { Placement } from './placement.js';
import type { ClusterLoad } from './scaling/cluster-load.js';

export interface ClusterParts extends Basics {
  readonly membership: Membership;
  readonly network: PeerNetwork;
  readonly placement: Placement;
  readonly directory: Directory;
  readonly load: ClusterLoad;
  readonly channels: Channels;
  readonly localReads: LocalReads;
  readonly remoteReads: RemoteReads;
  readonly feeds: Feeds;
}
