/** All times here are in seconds. */
import test from 'ava';
import type { Outage } from './history.js';
import { overlapsOf } from './overlaps.js';

const MEET_MS = 2_000;

function crash(from: number, to: number, fields: Partial<Outage> = {}): Outage {
  return { kind: 'down', nodes: ['a'], from: from * 1_000, to: to * 1_000, ...fields };
}

const stall = (from: number, to: number): Outage => crash(from, to, { kind: 'stalled' });
const drain = (from: number, to: number): Outage => crash(from, to, { kind: 'unreachable', spared: [] });
const deploy = (from: number, to: number): Outage => crash(from, to, { kind: 'unsettled', partOf: 'deploy' });
const vanish = (from: number, to: number): Outage => ({ ...deploy(from, to), hasVanished: true });

const CASES: readonly (readonly [what: string, outages: Outage[], ...overlaps: string[]])[] = [
  ['one crash', [crash(0, 10)]],
  ['one fault that hits several nodes', [crash(0, 10, { nodes: ['a', 'b'] })]],
  ['a crash that lasts for days', [crash(0, 900_000), crash(5, 800_000, { kind: 'suspended' })]],
  ['a crash after the recovery from another', [crash(0, 10), crash(13, 20)]],
  ['a crash during the recovery from another', [crash(0, 10), crash(11, 20)], '11 to 20'],
  ['a short fault within a long one', [stall(5, 6), crash(0, 60)], '5 to 60'],
  ['a chain of faults', [crash(0, 10), stall(5, 20), crash(19, 30), crash(40, 50)], '5 to 20', '19 to 30'],
  ['a stall while clients are patient after another', [stall(0, 10), stall(40, 50)], '40 to 50'],
  ['a stall long after another', [stall(0, 10), stall(45, 50)]],
  ['a rolling restart', [drain(0, 3), drain(3.1, 6)]],
  ['a crash right after a drain', [drain(0, 3), crash(3.1, 6)], '3.1 to 6'],
  ['the steps of a deploy', [deploy(0, 20), deploy(2, 8), deploy(4, 12)]],
  ['a machine that vanishes in a deploy', [deploy(0, 20), vanish(2, 8), deploy(10, 12)]],
  [
    'two machines that vanish in a deploy, one after the other',
    [deploy(0, 30), vanish(2, 8), vanish(20, 26)],
    '20 to 50',
  ],
  ['a machine that vanishes long after another', [deploy(0, 60), vanish(2, 8), vanish(45, 50)]],
  ['a machine that vanishes while clients are patient after a stall', [stall(0, 10), vanish(40, 45)], '40 to 70'],
  ['a crash before a vanished machine is noticed', [vanish(0, 1), crash(2, 5)], '2 to 30'],
  ['a crash during a deploy', [deploy(0, 20), crash(5, 8)], '5 to 20'],
];

for (const [what, outages, ...expected] of CASES) {
  test(`precision is ${expected.length === 0 ? 'required in' : 'suspended by'} ${what}`, (t) => {
    const overlaps = overlapsOf(outages, MEET_MS).map(({ from, to }) => `${from / 1_000} to ${to / 1_000}`);
    t.deepEqual(overlaps, expected);
  });
}
