/** Options for how much history is kept, and where. */
import { LIMITS } from '../base/limits.js';
import { duration, integer, KiB, MiB, option, SECOND, text, YEAR } from './kinds.js';

export const HISTORY_OPTIONS = [
  option('history', {
    kind: integer(1, 1_000_000),
    default: 1_000,
    help: 'messages kept for each channel',
  }),
  option('historyBytes', {
    kind: { type: 'bytes', min: KiB, max: 1_024 * MiB },
    default: 1 * MiB,
    help: 'bytes kept for each channel: its data, and about 60 for each message',
  }),
  option('historyAgeMs', {
    kind: duration(SECOND, YEAR),
    default: 3_600 * SECOND,
    help: 'how long messages are kept',
  }),
  option('keys', {
    kind: integer(0, LIMITS.keysMax),
    default: 10_000,
    help: 'keys kept for each channel, whatever their age; one more is refused',
  }),
  option('channels', {
    placeholder: 'JSON',
    kind: { type: 'channels' },
    default: {},
    help: 'other history limits, or a keyAge, for channels whose names match a pattern, such as {"typing:*":{"history":0}}',
  }),
  option('historyMemory', {
    kind: { type: 'bytes', min: 16 * MiB, max: 64 * 1_024 * MiB },
    default: 256 * MiB,
    help: 'bytes kept for all channels on this node, copies included; the oldest messages are deleted first',
  }),
  option('fillRate', {
    kind: { type: 'bytes', min: MiB, max: 1_024 * MiB },
    default: 16 * MiB,
    help: 'history a second that all nodes together send to one that joins, besides recent messages; set it on all nodes',
  }),
  option('data', {
    placeholder: 'DIR',
    kind: text(4 * KiB),
    default: '',
    help: 'keep history and the identity of the node in this directory; without it history is in memory only',
  }),
  option('fsync', {
    placeholder: 'WHEN',
    kind: { type: 'choice', choices: ['second', 'always'] },
    default: 'second',
    help: 'with always, a message is acknowledged only once it is on the disks of --acks nodes; set it on all nodes',
  }),
];
