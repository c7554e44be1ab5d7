/** The events of a running node. */
import type { EventEmitter } from 'node:events';
import type { NodeInfo } from '../../core/cluster/cluster-info.js';
import type {
  ChannelEvent,
  MemberEvent,
  PresenceEvent,
  Snapshot,
  UserEvent,
} from '../../core/features/presence/types.js';
import type { DrainProgress, NodeState } from '../../core/host/ports.js';
import type { ReceivedData } from '../../wire/channel-types.js';
import type { WireMessage } from '../../wire/messages.js';

/**
 * The events of a node, each with the arguments that its listeners receive. The presence events, from `connect` to
 * `snapshot`, fire only on the node that owns the channel, so listen in every process.
 */
export interface NodeEvents {
  /** The node's state has changed. */
  state: [NodeState];
  /** A node of the cluster is new or has changed its state, as this node sees it. */
  member: [member: Pick<NodeInfo, 'id' | 'state'>];
  /** A drain has made progress. */
  drain: [DrainProgress];
  /**
   * An operator should know something, such as that a seed is unreachable. Alarms are a stall, another process with
   * this identity, a peer that breaks the protocol, damaged history or a bug in halod. Without a listener, alarms go to
   * stderr, and other warnings go to `process.emitWarning`.
   */
  warning: [text: string, isAlarm: boolean];
  /** Another process runs with this node's identity, so this node has stopped. `failed` follows. */
  superseded: [];
  /**
   * The node has stopped by itself: it could not start, could not write history to disk, found its state inconsistent,
   * or met another process with its identity. It has confirmed no message that it failed to write. Without a listener, a
   * node that could not start ends the process.
   */
  failed: [error: Error];
  /** A drain was requested over HTTP. The node drains and stops. */
  draining: [];
  /** The node has stopped, for any reason. */
  closed: [];
  /** A user's first connection to the cluster has opened. */
  connect: [event: UserEvent, slot: number];
  /** A user's last connection has ended. */
  disconnect: [event: UserEvent, slot: number];
  /** A user has started reading a channel. */
  join: [event: MemberEvent, slot: number];
  /** A user has stopped reading a channel. */
  leave: [event: MemberEvent, slot: number];
  /** A channel has gained its first reader. Anonymous readers count too. */
  occupied: [event: ChannelEvent, slot: number];
  /** A channel has lost its last reader. */
  vacated: [event: ChannelEvent, slot: number];
  /**
   * Lists everyone in the channels of one slot, and supersedes all earlier presence events of that slot. It fires soon
   * after a node has taken over the slot, and every 5 minutes.
   */
  snapshot: [Snapshot];
  /** No connection of the user has confirmed these messages to `@user` within five seconds. It fires on one node that listens. */
  unreached: [event: { readonly user: string; readonly messages: readonly WireMessage<ReceivedData<`@${string}`>>[] }];
}

/** Only the owner of the channel emits them. For `connect` and `disconnect` that is the channel `@user`. */
export const PRESENCE_EVENTS = [
  'connect',
  'disconnect',
  'join',
  'leave',
  'occupied',
  'vacated',
  'snapshot',
] as const satisfies readonly (PresenceEvent['type'] | 'snapshot')[];

/** Resolves once the node has left or was closed, or after `timeoutMs`. */
export function whenLeft(node: EventEmitter<NodeEvents>, timeoutMs: number): Promise<void> {
  return new Promise((resolve) => {
    node.on('state', (state) => {
      if (state === 'left') resolve();
    });
    node.once('closed', resolve);
    setTimeout(resolve, timeoutMs).unref();
  });
}

/** The options of `node.close`. */
export interface CloseOptions {
  /** If `false`, the node stops at once, without handing over its data and clients. Default: `true`. */
  readonly drain?: boolean;
}

/** Resolves once the node serves, or if it leaves or stops before that. */
export function whenServing(node: EventEmitter<NodeEvents>): Promise<void> {
  return new Promise((resolve) => {
    const onState = (state: NodeState): void => {
      if (state !== 'serving' && state !== 'left') return;
      node.off('state', onState);
      node.off('closed', resolve);
      resolve();
    };
    node.on('state', onState);
    node.on('closed', resolve);
  });
}
