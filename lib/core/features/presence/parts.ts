/** The parts of the core that presence calls. */

import type { NodeId } from '../../../wire/ids.js';
import type { PresenceMessage } from '../../../wire/peer/presence.js';
import type { PeerReaders } from '../../delivery/feed/peer-readers.js';
import type { DeliveryParts } from '../../delivery/parts.js';
import type { PresenceBacklog } from './presence-backlog.js';
import type { ReaderStates } from './reader-states.js';

export interface CoreParts extends DeliveryParts {
  readonly peerReaders: PeerReaders;
  readonly lifecycle: { readonly hasJoined: boolean };
}

export interface PresenceParts extends CoreParts {
  readonly backlog: PresenceBacklog;
  readonly states: ReaderStates;
  /** Unlike `network`, it also reaches this node itself. Such messages wait for `handleOwnMessages`. */
  send(to: NodeId, message: PresenceMessage): void;
  handleOwnMessages(): void;
  /** The next batch has one more change to send. */
  onChange(): void;
}
