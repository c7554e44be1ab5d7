import test from 'ava';
import { zoneWarning } from '../../../../lib/node/peers/settings/zone-warning.js';

/** Each node is written as `host:port` or `host:port/zone`. Returns the warning of the first, or ''. */
function warningOf(nodes: string, options = {}): string {
  const members = nodes.split(' ').map((node) => {
    const [address, zone = ''] = node.split('/');
    return { url: `http://${address}`, zone };
  });
  return zoneWarning({ ...members[0]!, copies: 3, acks: 2, sharesPort: false, ...options }, members) ?? '';
}

test('nodes that share one of several machines warn unless zones keep the copies apart', (t) => {
  t.regex(warningOf('a:1 a:2 b:1'), /run on a and no node has a zone.*--zone/);
  t.regex(warningOf('a:1/east a:2/east b:1/east'), /the same zone/);
  t.regex(warningOf('a:1 a:1 b:1', { sharesPort: true }), /--zone/);
  t.is(warningOf('a:1/a a:2/a b:1/b'), '');
});

test('nodes do not warn where zones would change nothing', (t) => {
  for (const nodes of ['a:1 b:1 c:1', 'a:1 a:2 a:3', 'localhost:1 localhost:2 127.0.0.1:3', 'a:1 a:1 b:1'])
    t.is(warningOf(nodes), '', nodes);
  t.is(warningOf('a:1 a:2 b:1', { copies: 1, acks: 1 }), '');
  t.is(warningOf('a:1 a:2 b:1', { acks: 3 }), '');
});
