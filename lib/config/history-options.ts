/** Options for how much history is kept, and where. */
import { LIMITS } from '../base/limits.js';
import { duration, integer, KiB, MiB, option, SECOND, YEAR } from './kinds.js';

export const HISTORY_OPTIONS = [
  option('history', {
    kind: integer(1, 1_000_000),
    default: 1_000,
    help: 'maximum messages kept per channel',
  }),
  option('historyBytes', {
    kind: { type: 'bytes', min: KiB, max: 1_024 * MiB },
    default: 1 * MiB,
    help: 'maximum bytes kept per channel; a message counts as its data plus about 60 bytes',
  }),
  option('historyAgeMs', {
    kind: duration(SECOND, YEAR),
    default: 3_600 * SECOND,
    help: 'how long messages are kept',
  }),
  option('keys', {
    kind: integer(0, LIMITS.keysMax),
    default: 10_000,
    help: 'maximum keys per channel; further keys are refused',
  }),
  option('channels', {
    placeholder: 'JSON',
    kind: { type: 'channels' },
    default: {},
    help: 'retention and keyAge by channel pattern, such as {"typing:*":{"history":0}}',
  }),
  option('historyMemory', {
    kind: { type: 'bytes', min: 16 * MiB, max: 64 * 1_024 * MiB },
    default: 256 * MiB,
    help: 'memory for all history on this node, including copies; when it is full, the oldest messages are evicted; less by default below 2 GiB of memory',
  }),
  option('fillRate', {
    kind: { type: 'bytes', min: MiB, max: 1_024 * MiB },
    default: 16 * MiB,
    help: 'total bytes per second at which a joining node receives older history; set it on all nodes',
  }),
  option('data', {
    placeholder: 'DIR',
    kind: { type: 'text', bytesMax: 4 * KiB, orNone: true },
    default: '',
    help: "directory for the node's history and identity, or false for memory only; halod start uses .halod/PORT, except on port 0",
    negativeHelp: 'keep everything in memory, so that it is lost when the last node stops',
  }),
  option('fsync', {
    placeholder: 'WHEN',
    kind: { type: 'choice', choices: ['second', 'always'] },
    default: 'second',
    help: 'flush to disk every second, or before every acknowledgement; set it on all nodes',
  }),
];
