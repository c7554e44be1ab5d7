/** The messages (numbers 200 to 209) with which nodes tell each other which entries the groups of workers still need. */

import { LIMITS } from '../../base/limits.js';
import { bool, raisable, uint } from './fields.js';
import { codecOf, indexIn, listOf, type MessageOf, record, textUpTo, type ValueOf } from './layouts.js';

export const HOLDS_FROM = 200;
export const EARLIER_SLOTS_MAX = 256;

const group = textUpTo(LIMITS.groupNameBytesMax);

/** Tells retention which messages a group still needs, like a replication slot in PostgreSQL. Journals and backups have holds too. */
export type Hold = ValueOf<typeof HOLD>;
export const HOLD = record({
  group,
  /** The hold with the higher version wins. The version is roughly the stamp of the group's last change. */
  version: raisable,
  /** `drop` and `refuse` are the group's `whenFull`. An `abandoned` or `deleted` hold retains no messages. */
  mode: indexIn(['drop', 'refuse', 'abandoned', 'deleted'] as const),
  choice: record({ names: listOf(textUpTo(LIMITS.channelBytesMax), LIMITS.groupChannelsMax), isLiteral: bool }),
  /** The group needs the entries of its channels from this stamp on. */
  from: uint,
  /** The slots in which the group also needs older entries, oldest first. This way, a long job holds back only its own slot. */
  earlier: listOf(record({ slot: uint, from: uint }), EARLIER_SLOTS_MAX),
  /** A node may have forgotten a channel with needed entries up to this stamp. Any node may raise it, whatever the version. */
  lostUpTo: uint,
});

const MESSAGES = {
  /** If `req` is above 0, the receiver answers `hold-stored`. */
  hold: [200, { req: uint, hold: HOLD }],
  'hold-stored': [201, { req: uint }],
  /** All groups with the mode `refuse` for whose messages the sender has no more room. */
  'holds-full': [202, { groups: listOf(group) }],
} as const;

export type HoldMessage = MessageOf<typeof MESSAGES>;
export const { encode: encodeHolds, decode: decodeHolds } = codecOf(MESSAGES);
