/**
 * An owner stores a job that it cannot commit, and dies. The publisher's retry is stored by the next owner, and deleted.
 * The first owner returns after the others have forgotten the channel. A group keeps its entry from expiring, so only
 * the deletion's tombstone keeps it from readers.
 */
import { CHANNELS_DEFAULTS } from '../../../lib/core/log/options.js';
import type { JudgeScenario, Step } from './steps.js';

/** Several, so that the absent node owns one. */
const CHANNELS = ['room:0', 'room:1', 'room:2'];
const ABSENT = 1;
const HISTORY = { ...CHANNELS_DEFAULTS.history, ageMs: 5_000 };
/** The other nodes delay trimming for a minute, and forget the channels within eight times `emptyChannelTtlMs`. */
const AWAY_MS = 190_000;

const call = (number: number, channel: string) => ({ number, id: `${number}`, channel, user: '', bytes: 12 });

export const MISSED_DELETION: JudgeScenario = {
  seed: 2,
  profile: 'missed-deletion',
  nodes: 3,
  timing: 'local',
  options: {
    ...CHANNELS_DEFAULTS,
    slots: 16,
    rules: CHANNELS.map((pattern) => ({ pattern, ...HISTORY })),
    emptyChannelTtlMs: 20_000,
    publisherTtlMs: 6_000,
    idTtlMs: 6_000,
  },
  channels: CHANNELS,
  relay: false,
  hasMany: true,
  hasOutbox: false,
  faults: [
    { at: 3_000, kind: 'cut', nodes: [ABSENT], forMs: AWAY_MS, how: 'silent' },
    ...CHANNELS.map((name, i): Step => ({ at: 3_050, kind: 'publish', node: ABSENT, ...call(10 + i, name) })),
    { at: 3_500, kind: 'kill', nodes: [ABSENT], forMs: AWAY_MS },
    ...CHANNELS.map((name, i): Step => ({ at: 12_000, kind: 'delete', of: 10 + i, node: 2, ...call(20 + i, name) })),
  ],
  endsAt: AWAY_MS + 9_000,
  rests: false,
};
