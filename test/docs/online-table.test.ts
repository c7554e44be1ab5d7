/** The table of online users from the page on presence, run as it is printed against a slow database. */
import { EventEmitter } from 'node:events';
import { setImmediate as nextTurn } from 'node:timers/promises';
import test from 'ava';
import { evaluate, readBlocks } from './recipes.js';

interface Row {
  readonly channel: string;
  readonly user: string;
  readonly slot: number;
}

const SLOTS = 16_384;
const ALICE = { channel: 'room:1', user: 'alice' };
const BOB = { channel: 'room:1', user: 'bob' };
const { code } = (await readBlocks()).find(({ section }) => section === 'Keep a table of online users')!;

/** A write waits until the test calls `finishWrites`. */
class SlowTable {
  rows: Row[] = [];
  writeCount = 0;
  mostWritesAtOnce = 0;
  readonly #running: { resolve(): void; reject(error: Error): void }[] = [];

  upsert(row: Row): Promise<void> {
    return this.#write(({ user }) => user === row.user, [row]);
  }

  delete(row: Omit<Row, 'slot'>): Promise<void> {
    return this.#write(({ user }) => user === row.user, []);
  }

  replaceSlots(slots: number[], rows: Row[]): Promise<void> {
    return this.#write(({ slot }) => slots.includes(slot), rows);
  }

  async #write(isDeleted: (row: Row) => boolean, inserted: Row[]): Promise<void> {
    this.writeCount++;
    await new Promise<void>((resolve, reject) => {
      this.mostWritesAtOnce = Math.max(this.mostWritesAtOnce, this.#running.push({ resolve, reject }));
    });
    this.rows = [...this.rows.filter((row) => !isDeleted(row)), ...inserted];
  }

  /** The newest write finishes first, as it may in a pool of connections. */
  async finishWrites(): Promise<void> {
    for (await nextTurn(); this.#running.length > 0; await nextTurn()) this.#running.pop()!.resolve();
  }

  async failWrite(error: Error): Promise<void> {
    await nextTurn();
    this.#running.pop()!.reject(error);
  }
}

async function startRecipe(): Promise<{ node: EventEmitter; online: SlowTable; errors: unknown[] }> {
  const given = { node: new EventEmitter(), online: new SlowTable(), errors: [] as unknown[] };
  await evaluate(code, { ...given, console: { error: (error: unknown) => given.errors.push(error) } });
  return given;
}

test('the snapshots that arrive during a write share the next one', async (t) => {
  const { node, online } = await startRecipe();
  online.rows = [{ ...BOB, slot: SLOTS - 1 }];
  for (let slot = 0; slot < SLOTS; slot++) {
    node.emit('snapshot', { slot, joined: slot === 17 ? [ALICE] : [] });
    // a node emits each snapshot in a callback of its own
    await nextTurn();
  }
  await online.finishWrites();
  t.deepEqual(online.rows, [{ ...ALICE, slot: 17 }]);
  t.is(online.writeCount, 2);
  t.is(online.mostWritesAtOnce, 1);
});

test('every sequence of four events leaves the table as the last one says', async (t) => {
  const events = [
    { args: ['join', ALICE, 17], isOnline: true },
    { args: ['leave', ALICE, 17], isOnline: false },
    { args: ['snapshot', { slot: 17, joined: [ALICE] }], isOnline: true },
    { args: ['snapshot', { slot: 17, joined: [] }], isOnline: false },
  ] as const;
  const { node, online } = await startRecipe();
  for (let number = 0; number < 4 ** 4; number++) {
    const sequence = Array.from(number.toString(4).padStart(4, '0'), (digit) => events[Number(digit)]!);
    for (const { args } of sequence) node.emit(args[0], ...args.slice(1));
    await online.finishWrites();
    t.deepEqual(online.rows, sequence.at(-1)!.isOnline ? [{ ...ALICE, slot: 17 }] : [], JSON.stringify(sequence));
  }
});

test('a write that fails is logged, and the next one runs', async (t) => {
  const { node, online, errors } = await startRecipe();
  const error = new Error('the connection was reset');
  node.emit('snapshot', { slot: 17, joined: [ALICE] });
  await online.failWrite(error);
  node.emit('snapshot', { slot: 17, joined: [BOB] });
  await online.finishWrites();
  t.deepEqual(errors, [error]);
  t.deepEqual(online.rows, [{ ...BOB, slot: 17 }]);
});
