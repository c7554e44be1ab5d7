/** What `halod status` and `halod top` show about nodes that are gone. */

import { stripVTControlCharacters as plain } from 'node:util';
import test from 'ava';
import { formatStatus } from '../../lib/cli/status.js';
import type { ClusterInfo, NodeInfo } from '../../lib/core/cluster/cluster-info.js';
import type { NodeId } from '../../lib/wire/ids.js';

function node(id: string, state: NodeInfo['state'], connections: number): NodeInfo {
  return {
    generation: 1,
    boot: 1,
    id: id as NodeId,
    url: `http://${id}`,
    state,
    weight: 1,
    zone: '',
    slots: 8,
    connections,
    version: '1',
  };
}

test('clients of a dead node do not count, and a node that has left is not listed', (t) => {
  const nodes = [node('here', 'alive', 2), node('dead', 'failed', 5), node('gone', 'left', 3)];
  const cluster: ClusterInfo = {
    cluster: 'default',
    iteration: 'i',
    slots: 24,
    copies: 2,
    self: 'here' as NodeId,
    nodes,
    owners: [],
    acks: 2,
    moveRate: 100,
    historyBytes: 0,
    wanted: { nodes: 2, why: 'copies', load: { nodes: 1, why: 'idle' }, moves: 0 },
  };
  const text = formatStatus(cluster).map(plain).join('\n');
  t.regex(text, /1 of 2 nodes live, 2 clients/);
  t.regex(text, /^dead .*failed/m);
  t.notRegex(text, /gone/);
});
