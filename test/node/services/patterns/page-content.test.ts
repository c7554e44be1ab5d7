import test from 'ava';
import { contentOf } from '../../../../lib/node/services/patterns/page-content.js';
import { gapItem } from '../../../../lib/wire/peer/pattern-items.js';
import { until } from '../../running.js';

test('readers share a page, but a quiet node does not keep it', async (t) => {
  const items = [gapItem(1, 1, 'room', 'size')];
  const page = contentOf(items);
  t.is(contentOf(items), page);
  await until(() => contentOf(items) !== page);
});
