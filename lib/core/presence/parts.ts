/** The parts of the core that presence calls. */

import type { NodeId } from '../../wire/ids.js';
import type { PresenceMessage } from '../../wire/presence.js';
import type { Basics } from '../basics.js';
import type { Channels } from '../channel/channels.js';
import type { Directory } from '../directory.js';
import type { Feeds } from '../feed/feeds.js';
import type { PeerReaders } from '../feed/peer-readers.js';
import type { PeerNetwork } from '../peer-network.js';
import type { Placement } from '../placement.js';
import type { PresenceBacklog } from './presence-backlog.js';
import type { ReaderStates } from './reader-states.js';

export interface CoreParts extends Basics {
  readonly network: PeerNetwork;
  readonly placement: Placement;
  readonly directory: Directory;
  readonly channels: Channels;
  readonly feeds: Feeds;
  readonly peerReaders: PeerReaders;
  readonly lifecycle: { readonly hasJoined: boolean };
}

export interface PresenceParts extends CoreParts {
  readonly backlog: PresenceBacklog;
  readonly states: ReaderStates;
  /** Unlike `network`, it also reaches this node itself. Such messages wait for `handleOwnMessages`. */
  send(to: NodeId, message: PresenceMessage): void;
  handleOwnMessages(): void;
}
