/** The events of a running node. */
import type { EventEmitter } from 'node:events';
import type { NodeInfo } from '../core/cluster/cluster-info.js';
import type { ChannelEvent, MemberEvent, PresenceEvent, Snapshot, UserEvent } from '../core/features/presence/types.js';
import type { DrainProgress, NodeState } from '../core/host/ports.js';
import type { WireMessage } from '../wire/messages.js';

export interface NodeEvents {
  state: [NodeState];
  /** A node of the cluster is new or has changed its state, as this node sees it. */
  member: [member: Pick<NodeInfo, 'id' | 'state'>];
  /** How far a drain has come. */
  drain: [DrainProgress];
  /**
   * Something that an operator should know: an unreachable seed, a peer that refuses this node. If there is no listener, alarms
   * (a stall, another process with this identity, a peer that breaks the protocol, damaged history, a bug in halod) go to stderr.
   */
  warning: [text: string, isAlarm: boolean];
  /** Another process runs with this node's identity, so this node has stopped. */
  superseded: [];
  /**
   * The node has stopped: it could not start, could not write history to disk, or found its state inconsistent. It has
   * confirmed no message that it failed to write.
   */
  failed: [error: Error];
  /** A drain was requested over HTTP. The node drains and stops. */
  draining: [];
  closed: [];
  /** A user has opened the first connection to the cluster, or lost the last one. */
  connect: [event: UserEvent, slot: number];
  disconnect: [event: UserEvent, slot: number];
  /** A user started or stopped reading a channel. */
  join: [event: MemberEvent, slot: number];
  leave: [event: MemberEvent, slot: number];
  /** A channel has gained its first reader, or lost the last one. Anonymous readers count too. */
  occupied: [event: ChannelEvent, slot: number];
  vacated: [event: ChannelEvent, slot: number];
  /** Everyone in the channels of one slot. It supersedes all earlier presence events with this `slot`. */
  snapshot: [Snapshot];
  /** No connection of the user has received these messages to `@user` within five seconds. Listen on all nodes. */
  unreached: [event: { readonly user: string; readonly messages: readonly WireMessage[] }];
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

export interface CloseOptions {
  /** `false` stops the node at once. By default it first hands over its slots and clients. */
  readonly drain?: boolean;
}

/** Resolves once the node serves, or if it leaves before that; rejects if it fails. */
export function whenServing(node: EventEmitter<NodeEvents>): Promise<void> {
  return new Promise((resolve, reject) => {
    const onState = (state: NodeState): void => {
      if (state !== 'serving' && state !== 'left') return;
      node.off('state', onState);
      node.off('failed', reject);
      resolve();
    };
    node.on('state', onState);
    node.on('failed', reject);
  });
}
