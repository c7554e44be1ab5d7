import { setImmediate as nextTurn } from 'node:timers/promises';
import test from 'ava';
import { BYTES_PER_TURN, Intake, refusalDelayMs } from '../../../../lib/node/access/limits/intake.js';
import { Stats } from '../../../../lib/node/process/stats.js';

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

/** Adds a publisher that sends messages of this size until it has none left, and notes each one in `passed`. */
function addPublisher(intake: Intake, name: string, bytes: number, count: number, passed: string[]): Promise<void> {
  let left = count;
  return new Promise((resolve) => {
    const publisher = {
      resume(): void {
        for (; left > 0 && intake.tryPass(bytes, publisher); left--) passed.push(name);
        if (left > 0) intake.wait(publisher, bytes);
        else resolve();
      },
    };
    intake.wait(publisher, bytes);
  });
}

test('a light publisher overtakes large requests, but only for one turn', async (t) => {
  const intake = newIntake();
  const passed: string[] = [];
  intake.charge(1, BYTES_PER_TURN);
  await Promise.all([
    ...Array.from({ length: 10 }, () => intake.pass(300_000).then(() => passed.push('request'))),
    addPublisher(intake, 'busy', 4_000, 17, passed),
  ]);
  t.deepEqual(passed, [...Array(16).fill('busy'), ...Array(10).fill('request'), 'busy']);
});

test('many light publishers and a heavy one get half of the bytes each', async (t) => {
  const intake = newIntake();
  const passed: string[] = [];
  const light = Array.from({ length: 1_000 }, () => addPublisher(intake, 'light', 744, 1, passed));
  await Promise.all([...light, addPublisher(intake, 'heavy', 99_744, 20, passed)]);
  const whileBothWait = passed.slice(0, passed.lastIndexOf('light'));
  t.is(whileBothWait.filter((name) => name === 'heavy').length, 10);
});

test('a small request is accepted while larger ones are refused, and overtakes those that wait', async (t) => {
  let [now, hasRoom] = [0, false];
  const intake = new Intake({ stats: new Stats(), hasRoom: () => hasRoom, now: () => now });
  const passed: string[] = [];
  const send = (name: string, bytes: number) => intake.passOrRefuse(bytes).then(() => passed.push(name));
  const overdue = send('overdue', 20_000);
  now += 1_000;
  const larger = Array.from({ length: 16 }, () => send('larger', 20_000));
  now += 1_000;
  await t.throwsAsync(overdue, { code: 'overloaded' });
  await t.throwsAsync(send('refused', 20_000), { code: 'overloaded' });
  const small = send('small', 200);
  hasRoom = true;
  await Promise.all([...larger, small]);
  t.deepEqual(passed, ['small', ...Array(16).fill('larger')]);
});

test('a light connection does not wait behind a flood of small requests', async (t) => {
  const intake = newIntake();
  const passed: string[] = [];
  intake.charge(1, BYTES_PER_TURN);
  const flood = Array.from({ length: 1_000 }, () => intake.passOrRefuse(200).then(() => passed.push('request')));
  await Promise.all([...flood, addPublisher(intake, 'light', 200, 1, passed)]);
  t.is(passed[0], 'light');
});

test('the time during which publishers wait is counted, and a long wait is logged', async (t) => {
  const [stats, warnings] = [new Stats(), [] as string[]];
  let [now, hasRoom] = [0, false];
  const intake = new Intake({ stats, hasRoom: () => hasRoom, now: () => now, warn: (text) => warnings.push(text) });
  const waitFor = async (ms: number): Promise<void> => {
    hasRoom = false;
    const passed = Promise.all([intake.pass(1), intake.pass(1)]);
    now += ms;
    hasRoom = true;
    await passed;
    await nextTurn();
  };
  await waitFor(4_000);
  now += 60_000;
  await waitFor(4_000);
  t.deepEqual([stats.backpressureSeconds, warnings], [8, []]);
  await waitFor(5_000);
  t.regex(warnings.join(), /overloaded and slows publishers down/);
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
