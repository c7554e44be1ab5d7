/** The driver, with a family whose runs fail if they have a certain fault. */
import test from 'ava';
import { replay, type SimOptions, sweep } from './driver.js';
import type { Family } from './family.js';
import type { Fault } from './world-faults.js';

const FAULTS = [0, 1, 2, 3].map((host): Fault => ({ at: 0, kind: 'stall', host, forMs: 1 }));

const FAMILY: Family = {
  name: 'toy',
  profiles: ['calm', 'wild'],
  scenarioOf: (seed, profile) => ({ seed, profile, faults: FAULTS }),
  run: ({ seed, profile, faults }) => ({
    hash: `${seed} ${profile}`,
    violations: seed >= 5 && profile === 'wild' && faults.includes(FAULTS[2]!) ? [{ rule: 'rule', what: 'why' }] : [],
  }),
  describe: () => '',
  countsOf: () => [['stall', 1]],
  mutants: [],
};

function swept(options: Partial<SimOptions>, changes: Partial<Family> = {}): [boolean, string] {
  const lines: string[] = [];
  const hasPassed = sweep({ ...FAMILY, ...changes }, { from: 1, seeds: 4, ...options }, (line) => lines.push(line));
  return [hasPassed, lines.join('\n')];
}

test('a sweep ends at the first failure, and says how to replay it with only the faults that it needs', (t) => {
  t.true(swept({})[0]);
  const [hasPassed, text] = swept({ seeds: 9 });
  t.false(hasPassed);
  t.regex(text, /npm run sim -- toy --seed 5 --profile 'wild' --keep 2 --trace$/);
  const passesWith = (keep: number[]) => replay(FAMILY, 5, { from: 1, seeds: 1, keep }, () => undefined);
  t.false(passesWith([2]));
  t.true(passesWith([0, 1, 3]));
});

test('with `all`, a sweep counts the runs that break each rule', (t) => {
  const [hasPassed, text] = swept({ seeds: 9, all: true });
  t.false(hasPassed);
  t.regex(text, /wild: rule in 5 runs; seed 5: why/);
});

test('a large sweep fails if something that it must cover never happened', (t) => {
  const mustHappen = { runsMin: 8, names: ['stall', 'kill'] };
  t.true(swept({ seeds: 3 }, { mustHappen })[0]);
  const [hasPassed, text] = swept({}, { mustHappen });
  t.false(hasPassed);
  t.regex(text, /never happened: kill$/);
});

test('with `twice`, a sweep fails if a seed gives two different traces', (t) => {
  let runs = 0;
  t.true(swept({ twice: true })[0]);
  t.false(swept({ twice: true }, { run: () => ({ hash: String(runs++), violations: [] }) })[0]);
});
