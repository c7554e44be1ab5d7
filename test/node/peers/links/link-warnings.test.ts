/** The advice of a node that is still joining after some seconds. */
import test from 'ava';
import { LinkWarnings } from '../../../../lib/node/peers/links/link-warnings.js';

/** The node `a` was in a cluster with `b` and `c`. The nodes in `found` are joining too. */
function warningOf(found: string[], { hasLeft = false, bootstrap = false } = {}): string {
  const recordOf = (id: string, state: string) => ({ id, url: `http://${id}`, state });
  const members = ['a', ...found].map((id) => ({ id, state: 'joining', record: recordOf(id, 'joining') }));
  const texts: string[] = [];
  const warnings = new LinkWarnings({ url: 'http://a' } as never, bootstrap, false, {
    core: () => ({ state: 'joining', membership: { members: () => members } }) as never,
    warn: (text) => texts.push(text),
    onRefused: () => undefined,
  });
  warnings.warnIfWaiting({ hasLeft, members: ['b', 'c'].map((id) => recordOf(id, 'alive')) } as never);
  return texts.join();
}

test('bootstrap is advised to a node that is alone, or that was drained and misses a member', (t) => {
  t.regex(warningOf([]), /\(http:\/\/b, http:\/\/c\).*bootstrap/);
  t.regex(warningOf(['b'], { hasLeft: true }), /\(http:\/\/c\).*bootstrap/);
});

test('bootstrap is not advised to nodes that will start without it, or that have it', (t) => {
  for (const text of [warningOf(['b', 'c']), warningOf(['b']), warningOf(['b', 'c'], { hasLeft: true })])
    t.regex(text, /are starting too, and will form the cluster with it$/);
  t.regex(warningOf([], { bootstrap: true }), /will start without them$/);
});
