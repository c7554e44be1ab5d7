import test from 'ava';
import { withEdit } from './edited.js';

test('an edit changes a copy of the product, but not the product itself', async (t) => {
  const file = 'base/limits';
  const edit = { file, find: 'pollMessagesMax: 500', replace: 'pollMessagesMax: 7' };
  type Limits = typeof import('../../lib/base/limits.js');
  t.is(await withEdit(edit, `lib/${file}`, ({ LIMITS }: Limits) => LIMITS.pollMessagesMax as number), 7);
  t.is((await import('../../lib/base/limits.js')).LIMITS.pollMessagesMax, 500);
});

test('an edit fails if the text to replace does not occur exactly once', async (t) => {
  const file = 'core/delivery/grants';
  const edited = (find: string) => withEdit({ file, find, replace: '' }, `lib/${file}`, () => undefined);
  await t.throwsAsync(edited('no such text'), { message: /0 times, not once/ });
  await t.throwsAsync(edited('export'), { message: /\d times, not once/ });
});
