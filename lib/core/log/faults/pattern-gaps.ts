/**
 * Decides whether a fault gives the readers of patterns a gap for all channels. Nothing else raises the note `missed`.
 * docs/design/patterns.md explains the terms.
 */

import type { NoteKind } from './notes.js';

/** What an owner has observed. */
export type FaultEvidence =
  /** A member has failed. `unrepaired` counts the members that failed at about that time, including this one. */
  | { readonly type: 'absence'; readonly unrepaired: number }
  | {
      readonly type: 'new-owners';
      /** One of them was on the other side of a partition during which a pattern was read. */
      readonly endsPartition: boolean;
      /** A member that was down during an outage is gone, or has returned without some of its journal. */
      readonly hasLostMember: boolean;
    }
  /** This node has returned, and readers have advanced without it. */
  | {
      readonly type: 'own-return';
      /** It has served meanwhile too, without its witnesses. */
      readonly hasServedApart: boolean;
      /** The other owners are its witnesses, and still know which stamps they have closed. */
      readonly hasWitnesses: boolean;
      /** The number of nodes that return together, including this one. */
      readonly returning: number;
    }
  /** All nodes have restarted, from journals that may have lost their last records. */
  | { readonly type: 'restart'; readonly lastClosed: number }
  /** The cluster has gone back to a backup. */
  | { readonly type: 'restore' }
  /** This node has added a backup to its own files. `wasTakenOver`: other nodes served its slots while it was stopped. */
  | { readonly type: 'merged-backup'; readonly restoredAt: number; readonly wasTakenOver: boolean }
  /** This node had started alone, and has merged with a running cluster. */
  | { readonly type: 'merged-cluster'; readonly hadReaders: boolean; readonly owners: number }
  /** A pattern is read while only one process knows the places of some late entries. */
  | { readonly type: 'private-places'; readonly upTo: number; readonly isOwner: boolean }
  /** There are too many late entries to give each a place. */
  | { readonly type: 'too-many-late'; readonly upTo: number | 'now' }
  | { readonly type: 'evicted-note'; readonly kind: NoteKind; readonly stamp: number };

interface Cluster {
  readonly acks: number;
  readonly copies: number;
  /** Readers before this stamp get a gap already. */
  readonly missedUpTo: number;
}

const NEEDED_BY_READERS: readonly NoteKind[] = ['late', 'placed', 'rollback'];

/** Readers before the returned stamp get a gap, and with `now` all readers do. Null if no further gap is needed. */
export function patternGapOf(evidence: FaultEvidence, { acks, copies, missedUpTo }: Cluster): number | 'now' | null {
  switch (evidence.type) {
    case 'absence':
      return evidence.unrepaired >= acks ? 'now' : null;
    case 'new-owners':
      return evidence.endsPartition || evidence.hasLostMember ? 'now' : null;
    case 'own-return': {
      // both sides of a partition have served, and a reader may have changed sides
      if (evidence.hasServedApart) return 'now';
      // only a witness recognises late entries, and the returning nodes may push it out of the holders of a slot
      const areHolders = evidence.returning < Math.max(2, copies);
      return evidence.hasWitnesses && areHolders ? null : 'now';
    }
    case 'restart':
      // if all readers get a gap anyway, it is enough to move that gap past the lost positions
      return evidence.lastClosed < missedUpTo ? 'now' : null;
    case 'restore':
      // an app may keep its position in the cluster, and so positions cannot show who has lost messages
      return 'now';
    case 'merged-backup':
      if (evidence.restoredAt <= missedUpTo) return null;
      // readers get the backup's entries only as late ones, from a node that served their slot and still holds a copy
      return evidence.wasTakenOver && copies > 1 ? null : 'now';
    case 'merged-cluster':
      // this node cannot place the entries of slots that it does not hold
      return evidence.hadReaders && evidence.owners > copies ? 'now' : null;
    case 'private-places':
      // only owners are asked for pages
      return evidence.isOwner || evidence.upTo <= missedUpTo ? null : evidence.upTo;
    case 'too-many-late':
      return evidence.upTo;
    case 'evicted-note':
      return NEEDED_BY_READERS.includes(evidence.kind) ? evidence.stamp : null;
    default:
      return evidence satisfies never;
  }
}
