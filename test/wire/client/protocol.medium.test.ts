/** Checks that docs/protocol.md agrees with the code. */
import { readFile } from 'node:fs/promises';
import { join } from 'node:path';
import test from 'ava';
import { slotOf } from '../../../lib/wire/slot.js';
import { ROOT } from '../../architecture/sources.js';

const page = await readFile(join(ROOT, 'docs/protocol.md'), 'utf8');

function rowsBelow(heading: string): string[][] {
  const section = page.split(`\n${heading}\n`)[1]!.split(/\n#/)[0]!;
  const rows = section.split('\n').filter((line) => line.startsWith('| '));
  // without the names of the columns
  return rows.slice(1).map((line) => line.slice(2, -2).split(' | '));
}

test('the slots of the example channels are those that the code computes', (t) => {
  for (const [channel, slotIn1024, slotIn16384] of rowsBelow('## Which node owns a channel')) {
    const name = channel!.replaceAll('`', '');
    t.is(slotOf(name, 1_024), Number(slotIn1024), name);
    t.is(slotOf(name, 16_384), Number(slotIn16384), name);
  }
});
