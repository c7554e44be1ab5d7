import { execFileSync } from 'node:child_process';
import { totalmem } from 'node:os';
import test from 'ava';
import { budgetWarnings, defaultBudgets } from '../../lib/config/machine-memory.js';

const MiB = 2 ** 20;
const machineOf = (total: number, heap: number) => ({ totalBytes: total * MiB, heapBytes: heap * MiB });
const budgetsOf = (history: number, client: number) => ({ historyMemory: history * MiB, clientMemory: client * MiB });

test('the default budgets follow the container and the heap, up to 256 MiB', (t) => {
  for (const [total, heap, history, client] of [
    [256, 259, 16, 16],
    [512, 259, 32, 32],
    [1_024, 524, 128, 128],
    [1_688, 1_048, 256, 256],
    [65_536, 4_144, 256, 256],
    [65_536, 259, 64, 256],
    [512, Number.POSITIVE_INFINITY, 32, 32],
  ] as const)
    t.deepEqual(defaultBudgets(machineOf(total, heap)), budgetsOf(history, client), `${total} and ${heap} MiB`);
});

test('the heap is what a flag allows, as a size or as a percentage', (t) => {
  const module = new URL('../../lib/config/machine-memory.js', import.meta.url);
  const program = `console.log((await import('${module}')).machineMemory().heapBytes)`;
  const heapWith = (...flags: string[]) => Number(execFileSync(process.execPath, [...flags, '--eval', program]));
  t.is(heapWith('--max_old_space_size=300'), 300 * MiB);
  const half = Math.min(process.constrainedMemory() || totalmem(), totalmem()) / 2;
  t.true(Math.abs(heapWith('--max-old-space-size-percentage=50', '--max-old-space-size=300') - half) < MiB);
});

test('a budget that does not fit gets a warning with the cause and a size that does', (t) => {
  t.deepEqual(budgetWarnings(budgetsOf(256, 32), machineOf(512, 259)), [
    '--history-memory (256MiB) does not fit into the 512 MiB of memory that this process has, so the process may die before it is full; set it to 32MiB, or give the process more',
  ]);
  t.regex(budgetWarnings(budgetsOf(256, 256), machineOf(8_192, 259)).join(), /heap of 259 MiB.* set it to 64MiB/);
});

test('neither the defaults, nor the sizes that a warning names, nor those of the sizing formula get a warning', (t) => {
  for (const total of [128, 400, 512, 700, 1_024, 2_048, 16_384]) {
    const machine = machineOf(total, Math.min(4_144, Math.max(259, total / 2)));
    t.deepEqual(budgetWarnings(defaultBudgets(machine), machine), []);
    const named = budgetWarnings(budgetsOf(65_536, 65_536), machine).map((text) => /set it to (\d+)(.)iB/.exec(text)!);
    const [history, client] = named.map(([, size, unit]) => Number(size) * (unit === 'G' ? 1_024 : 1));
    t.deepEqual(budgetWarnings(budgetsOf(history!, client!), machine), []);
  }
  t.deepEqual(budgetWarnings(budgetsOf(576, 256), machineOf(3_196, 1_598)), []);
});
