import { setImmediate as nextTurn } from 'node:timers/promises';
import test from 'ava';
import { BYTES_PER_TURN, Intake, refusalDelayMs } from '../../../lib/node/limits/intake.js';
import { Stats } from '../../../lib/node/stats.js';

const newIntake = (now = () => 0) => new Intake({ stats: new Stats(), hasRoom: () => true, now });

test('a turn ends for publishers after its bytes or its time', async (t) => {
  let now = 0;
  const intake = newIntake(() => now);
  t.deepEqual([intake.tryPass(BYTES_PER_TURN), intake.tryPass(1)], [true, false]);
  await nextTurn();
  t.true(intake.tryPass(1));
  now += 100;
  t.false(intake.tryPass(1));
});

test('requests pass in their order, and are refused at once if too many bytes wait', async (t) => {
  const intake = newIntake();
  const passed: number[] = [];
  const numbers = Array.from({ length: 33 }, (_, n) => n);
  const all = Promise.all(numbers.map((n) => intake.passOrRefuse(BYTES_PER_TURN).then(() => passed.push(n))));
  await t.throwsAsync(intake.passOrRefuse(1), { code: 'overloaded' });
  t.deepEqual(passed, [0]);
  await all;
  t.deepEqual(passed, numbers);
});

test('while connections wait to be accepted, heavy publishers get few turns, and light ones all', async (t) => {
  const turnsOf = async (bytes: number): Promise<number> => {
    const intake = newIntake();
    let turns = 0;
    for (let i = 0; i < 100; i++) {
      intake.onConnectionAccepted();
      if (intake.tryPass(bytes)) turns++;
      await nextTurn();
    }
    return turns;
  };
  t.deepEqual([await turnsOf(BYTES_PER_TURN), await turnsOf(100)], [4, 100]);
});

test('a refusal is logged', (t) => {
  const warn = (text: string): void => void t.regex(text, /overloaded/);
  new Intake({ stats: new Stats(), hasRoom: () => false, now: () => 0, warn }).refusal();
});

test('only a refusal that has hardly waited is delayed', (t) => {
  const refusal = newIntake().refusal();
  t.deepEqual(
    [refusalDelayMs(refusal, 100), refusalDelayMs(refusal, 2_000), refusalDelayMs(new Error('other'), 0)],
    [400, 0, 0],
  );
});
