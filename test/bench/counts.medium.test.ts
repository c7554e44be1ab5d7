/** Keeps the path of a message from growing slower unnoticed, one small step at a time. */
import { execFile } from 'node:child_process';
import { fileURLToPath } from 'node:url';
import { promisify } from 'node:util';
import test from 'ava';
import type { MessageCounts } from '../../bench/counts/main.js';

/** From `npm run bench -- counts`. Raise a figure only if the work is needed, and say why in the commit. */
const RECORDED: Record<string, MessageCounts> = {
  'with a number, at its owner': { calls: 1_190, bytes: 11_508 },
  'as JSON, at any node': { calls: 1_785, bytes: 19_676 },
  'alone in its turn': { calls: 2_484, bytes: 35_721 },
  'to a room of 20': { calls: 2_035, bytes: 23_307 },
};

/** As shares of the recorded figures. Bytes are sampled, and differ between versions of Node.js. */
const ALLOWED = { calls: { min: 0.9, max: 1.04 }, bytes: { min: 0.7, max: 1.1 } } as const;

test('a message takes about as many calls and allocated bytes as recorded', async (t) => {
  t.timeout(600_000);
  const program = fileURLToPath(new URL('../../bench/counts/main.js', import.meta.url));
  const { stdout } = await promisify(execFile)(process.execPath, [program]);
  const counted = JSON.parse(stdout) as typeof RECORDED;
  t.deepEqual(Object.keys(counted), Object.keys(RECORDED));
  for (const [name, recorded] of Object.entries(RECORDED)) {
    for (const unit of ['calls', 'bytes'] as const) {
      const count = counted[name]![unit];
      const finding = `a message ${name} takes ${count} ${unit} instead of ${recorded[unit]}`;
      t.true(count <= ALLOWED[unit].max * recorded[unit], finding);
      t.true(count >= ALLOWED[unit].min * recorded[unit], `${finding}; record the lower figure`);
    }
  }
});
