/** The index that finds the readers of many channels for a message. */
import test from 'ava';
import * as fc from 'fast-check';
import { Selection, SelectionIndex } from '../../../../lib/core/features/patterns/selection.js';

const NAME = fc.string({ unit: fc.constantFrom('a', 'b', 'a', 'b', '*', '@'), minLength: 1, maxLength: 6 });
const CHOICE = fc.oneof(
  { weight: 4, arbitrary: NAME.map((name) => ({ names: [name], isLiteral: false })) },
  fc.array(NAME, { minLength: 1, maxLength: 3 }).map((names) => ({ names, isLiteral: true })),
);

test('it finds exactly the selections that include a channel, also after others were deleted', async (t) => {
  const check = fc.property(
    fc.array(fc.tuple(CHOICE, fc.boolean()), { size: 'medium' }),
    fc.array(fc.record({ name: NAME })),
    (choices, channels) => {
      const index = new SelectionIndex<{ selection: Selection }>();
      const values = choices.map(([choice, stays]) => ({ selection: new Selection(choice), stays }));
      for (const value of values) {
        for (const channel of channels) index.find(channel);
        index.add(value);
      }
      for (const value of values) if (!value.stays) index.delete(value);
      return channels.every((channel) => {
        const expected = values.filter(({ selection, stays }) => stays && selection.includes(channel.name));
        const found = index.find(channel);
        return (found?.size ?? 0) === expected.length && expected.every((value) => found!.has(value));
      });
    },
  );
  await t.notThrowsAsync(fc.assert(check, { seed: 1, numRuns: 500 }));
});

for (const shape of ['order:N:*', 'order:*:N', '*:N', 'order:*:N:*']) {
  test(`a channel is not compared with the patterns ${shape} that it does not match`, (t) => {
    let comparisons = 0;
    class Counting extends Selection {
      override includes(channel: string): boolean {
        comparisons++;
        return super.includes(channel);
      }
    }
    const index = new SelectionIndex<{ selection: Selection }>();
    for (let n = 0; n < 1_000; n++)
      index.add({ selection: new Counting({ names: [shape.replace('N', `${n}`)], isLiteral: false }) });
    t.is(index.find({ name: shape.replace('N', '17').replaceAll('*', 'x') })?.size, 1);
    t.is(comparisons, 1);
  });
}
