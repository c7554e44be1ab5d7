/** Which faults give the readers of patterns a gap for all channels. Readers before the stamp 50 have one already. */
import test from 'ava';
import { type FaultEvidence, patternGapOf } from '../../../../lib/core/log/faults/pattern-gaps.js';

const CLUSTER = { acks: 2, copies: 3, missedUpTo: 50 };
const ONE_COPY = { ...CLUSTER, acks: 1, copies: 1 };

const OWNERS = { type: 'new-owners', endsPartition: false, hasLostMember: false } as const;
const RETURN = { type: 'own-return', hasServedApart: false, hasWitnesses: true, returning: 1 } as const;
const BACKUP = { type: 'merged-backup', restoredAt: 60, wasTakenOver: true } as const;
const MERGE = { type: 'merged-cluster', hadReaders: true, owners: 4 } as const;
const PLACES = { type: 'private-places', upTo: 60, isOwner: false } as const;

const SITUATIONS: [string, FaultEvidence, number | 'now' | null, typeof CLUSTER?][] = [
  ['one node has failed', { type: 'absence', unrepaired: 1 }, null],
  ['two nodes have failed together', { type: 'absence', unrepaired: 2 }, 'now'],
  ['the only copy has failed', { type: 'absence', unrepaired: 1 }, 'now', ONE_COPY],
  ['the owners change', OWNERS, null],
  ['a partition heals', { ...OWNERS, endsPartition: true }, 'now'],
  ['a member is lost in an outage', { ...OWNERS, hasLostMember: true }, 'now'],
  ['a node returns to its witnesses', RETURN, null],
  ['the only copy returns to its witnesses', RETURN, null, ONE_COPY],
  ['a node returns to other owners', { ...RETURN, hasWitnesses: false }, 'now'],
  ['a node returns that has served apart from its witnesses', { ...RETURN, hasServedApart: true }, 'now'],
  ['two nodes return together', { ...RETURN, returning: 2 }, null],
  ['three nodes return together', { ...RETURN, returning: 3 }, 'now'],
  ['all nodes restart', { type: 'restart', lastClosed: 50 }, null],
  ['all nodes restart with a gap after their last closed stamp', { type: 'restart', lastClosed: 49 }, 'now'],
  ['a backup is restored', { type: 'restore' }, 'now'],
  ['a backup is merged while other nodes serve', BACKUP, null],
  ['a backup is merged into the only copy', BACKUP, 'now', ONE_COPY],
  ['a backup is merged while no node serves', { ...BACKUP, wasTakenOver: false }, 'now'],
  ['a merged backup has caused its gap', { ...BACKUP, wasTakenOver: false, restoredAt: 50 }, null],
  ['a lone node with readers merges and holds some slots', MERGE, 'now'],
  ['a lone node with readers merges and holds all slots', { ...MERGE, owners: 3 }, null],
  ['a lone node without readers merges', { ...MERGE, hadReaders: false }, null],
  ['only an owner knows some late entries', { ...PLACES, isOwner: true }, null],
  ['only a former owner knows some late entries', PLACES, 60],
  ['a gap covers the late entries of a former owner', { ...PLACES, upTo: 50 }, null],
  ['too many entries are late', { type: 'too-many-late', upTo: 60 }, 60],
  ['the place of a late entry is evicted', { type: 'evicted-note', kind: 'placed', stamp: 60 }, 60],
  ['a note about a repair is evicted', { type: 'evicted-note', kind: 'copied', stamp: 60 }, null],
];

for (const [situation, evidence, upTo, cluster = CLUSTER] of SITUATIONS) {
  test(`when ${situation}, readers get ${upTo === null ? 'no new gap' : `a gap up to ${upTo}`}`, (t) => {
    t.is(patternGapOf(evidence, cluster), upTo);
  });
}
