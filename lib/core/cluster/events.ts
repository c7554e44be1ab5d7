/** Changes of members and tables as a node sees them. Nodes log these events, and the simulator checks them. */
import type { NodeId } from '../../wire/ids.js';
import type { MemberState } from './membership/types.js';

export interface MemberTransition {
  readonly type: 'member';
  readonly id: NodeId;
  readonly url: string;
  /** Undefined for a member that was not known before. */
  readonly from: MemberState | undefined;
  readonly to: MemberState;
  readonly because: string;
}

export type ClusterEvent =
  MemberTransition | { readonly type: 'table'; readonly iteration: string; readonly members: number };

export function describeEvent(event: ClusterEvent): string {
  if (event.type === 'table') return `iteration ${event.iteration}: ${event.members} members`;
  return `${event.id} ${event.from ?? 'new'} → ${event.to}: ${event.because}`;
}
