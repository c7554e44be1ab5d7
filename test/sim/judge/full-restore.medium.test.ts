/** The waiting jobs of a group fill four nodes, so their backup needs more memory than the one node on which it is restored had. */
import test from 'ava';
import { CHANNELS_DEFAULTS } from '../../../lib/core/log/options.js';
import { runJudge } from './run.js';
import type { Step } from './steps.js';

const MEMORY_BYTES = 512 * 1024;
const channels = Array.from({ length: 12 }, (_, i) => `room:${i}`);
const jobs = Array.from({ length: 48 }, (_, number): Step => {
  const channel = channels[number % channels.length]!;
  return {
    at: 2_000 + 100 * number,
    kind: 'publish',
    number,
    id: `${number}`,
    channel,
    user: '',
    node: 0,
    bytes: 24_000,
  };
});

test('a restore with the memory that it asks for keeps the jobs of a full group', (t) => {
  const { history, violations } = runJudge({
    seed: 1,
    profile: 'full-restore',
    nodes: 4,
    timing: 'local',
    options: { ...CHANNELS_DEFAULTS, slots: 16, copies: 2, historyBytesPerNode: MEMORY_BYTES },
    whenFull: 'refuse',
    channels,
    relay: true,
    hasMany: true,
    hasOutbox: false,
    faults: [...jobs, { at: 8_000, kind: 'rollback', to: 'backup', forMs: 0 }],
    endsAt: 12_000,
    rests: false,
  });
  const storedBytes = history.writes.reduce((sum, { outcome, bytes }) => (outcome === 'stored' ? sum + bytes : sum), 0);
  t.true(storedBytes > MEMORY_BYTES, `${storedBytes}`);
  t.deepEqual(violations, []);
});
