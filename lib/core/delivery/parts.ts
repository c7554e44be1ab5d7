/** The parts that make up the cluster and its channels. The parts above them, such as sessions and presence, may call all of these. */

import type { AnswerQueues } from '../cluster/answer-queues.js';
import type { Directory } from '../cluster/directory.js';
import type { Membership } from '../cluster/membership/membership.js';
import type { PeerNetwork } from '../cluster/peer-network.js';
import type { Placement } from '../cluster/placement.js';
import type { ClusterLoad } from '../cluster/scaling/cluster-load.js';
import type { BaseParts } from '../host/base-parts.js';
import type { Channels } from '../log/channels.js';
import type { ClusterHealth } from '../log/health.js';
import type { Feeds } from './feed/feeds.js';
import type { LocalReads } from './history/local-reads.js';
import type { RemoteReads } from './history/remote-reads.js';

export interface DeliveryParts extends BaseParts {
  readonly membership: Membership;
  readonly network: PeerNetwork;
  readonly answerQueues: AnswerQueues;
  readonly placement: Placement;
  readonly directory: Directory;
  readonly load: ClusterLoad;
  readonly channels: Channels;
  readonly health: ClusterHealth;
  readonly localReads: LocalReads;
  readonly remoteReads: RemoteReads;
  readonly feeds: Feeds;
}
