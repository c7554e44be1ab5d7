import { setImmediate as nextTurn } from 'node:timers/promises';
import test from 'ava';
import { HandshakePacer, SPACING } from '../../../../lib/node/process/tls/handshake-pacer.js';

/** Accepts a connection in each turn, as Node.js does, and returns the turn in which each handshake began. */
async function turnsOfHandshakes(count: number, { waitingMax = 100, cpuMsPerTurn = 0 } = {}): Promise<number[]> {
  const turns: number[] = [];
  let turn = 0;
  const pacer = new HandshakePacer<number>(
    (connection) => turns.splice(connection, 0, turn),
    waitingMax,
    () => turn * cpuMsPerTurn,
  );
  for (; turns.length < count && turn < 1_000; turn++) {
    if (turn < count) pacer.add(turn);
    await nextTurn();
  }
  return turns;
}

const gapsOf = (turns: number[]): number[] => turns.slice(1).map((turn, index) => turn - turns[index]!);

test('the first handshake begins at once, and the others leave turns free', async (t) => {
  const turns = await turnsOfHandshakes(5);
  t.is(turns[0], 0);
  t.deepEqual(gapsOf(turns).slice(1), Array(3).fill(SPACING.turns));
});

test('a node with long turns begins a handshake in each', async (t) => {
  t.deepEqual(gapsOf(await turnsOfHandshakes(5, { cpuMsPerTurn: SPACING.cpuMs })), [1, 1, 1, 1]);
});

test('no more than the limit wait', async (t) => {
  const turns = await turnsOfHandshakes(20, { waitingMax: 3 });
  t.deepEqual(
    turns.slice(3, 17),
    [...Array(14).keys()].map((index) => index + 6),
  );
  t.is(turns.length, 20);
});

test('after a quiet time a handshake begins at once again, and waiting connections can be taken out', async (t) => {
  const begun: string[] = [];
  const pacer = new HandshakePacer<string>((connection) => begun.push(connection), 100);
  const passSpacing = async () => {
    for (let turn = 0; turn <= SPACING.turns; turn++) await nextTurn();
  };
  pacer.add('first');
  pacer.add('taken');
  t.deepEqual([...pacer.takeWaiting()], ['taken']);
  await passSpacing();
  pacer.add('later');
  t.deepEqual(begun, ['first', 'later']);
});
