/** The input of the slot table, see table.ts. */
import type { NodeId } from '../../../wire/ids.js';

/** A provisioned member: alive, suspect, draining, or failed and not yet forgotten. */
export interface TableMember {
  readonly id: NodeId;
  /** Share of the slots relative to other members: an integer from 1 to 1000. */
  readonly weight: number;
  /** Copies of a slot are placed in different zones if possible. '' is a zone too. */
  readonly zone: string;
  /** The nodes that are replaced together share this label (deployments.ts). */
  readonly deployment?: string;
  /** When the node started, if it is a newcomer (deployments.ts). */
  readonly newSince?: number | undefined;
  /** False if it has failed, or if this node has only heard of it from others. It keeps its place in each slot's order. */
  readonly live: boolean;
}

export interface TableParameters {
  /** A power of two, 16 to 65,536. */
  readonly slots: number;
  /** Nodes that hold a slot, its owner included: 1 to 8. */
  readonly copies: number;
  /** A node's number of slots may differ from its exact share by this fraction; 0 only allows rounding. */
  readonly loadTolerance: number;
}
