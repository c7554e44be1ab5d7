/**
 * One side of a partition clears a channel, which frees its ids. The other side then gets a job with such an id, which it
 * must not skip as a duplicate.
 */
import { CHANNELS_DEFAULTS } from '../../../lib/core/log/options.js';
import type { JudgeScenario, Step } from './steps.js';

const CHANNELS = ['room:0', 'room:1', 'room:2'];

const call = (number: number, id: number, channel: string) => ({ number, id: `${id}`, channel, user: '', bytes: 12 });

export const MISSED_CLEARING: JudgeScenario = {
  seed: 2,
  profile: 'missed-clearing',
  nodes: 4,
  timing: 'local',
  options: { ...CHANNELS_DEFAULTS, slots: 16 },
  channels: CHANNELS,
  relay: false,
  hasMany: true,
  hasOutbox: false,
  faults: [
    ...CHANNELS.map((name, i): Step => ({ at: 3_000, kind: 'publish', node: 0, ...call(10 + i, 10 + i, name) })),
    { at: 4_000, kind: 'cut', nodes: [0, 1], forMs: 16_000, how: 'silent' },
    // the worker is on one of the sides
    ...CHANNELS.flatMap((channel, i): Step[] => [
      { at: 12_000, kind: 'clear', node: i % 2 === 0 ? 0 : 2, number: 20 + i, channel, user: '', bytes: 0 },
      { at: 14_000, kind: 'publish', node: i % 2 === 0 ? 2 : 0, ...call(30 + i, 10 + i, channel) },
    ]),
  ],
  endsAt: 30_000,
  rests: false,
};
