import test from 'ava';
import { PatternReader } from '../../lib/reader/pattern-reader.js';
import type { WireMessage } from '../../lib/wire/messages.js';

test('a reader asks for the next page at once after single messages, and pauses after a page with several', async (t) => {
  const sizes = [0, 1, 1, 1, 2];
  const pauses: boolean[] = [];
  const { promise: hasReadAll, resolve } = Promise.withResolvers<void>();
  const progress = { match: 'order:*', state: new Map(), position: undefined, closed: false };
  const reader = new PatternReader(progress, {
    ask: async () => {
      if (sizes.length === 0) resolve(reader.end());
      const messages = Array.from({ length: sizes.shift() ?? 0 }, () => ({ channel: 'order:1' }) as WireMessage);
      return { messages, position: 'm~1.0', gap: false };
    },
    emit: () => true,
    hasListener: () => true,
    isForApplication: () => false,
    paceMs: (isBusy) => {
      pauses.push(isBusy);
      return 0;
    },
  });

  reader.start({});
  await hasReadAll;

  t.deepEqual(pauses, [false, false, false, false, false, true]);
});
