/** What the console says first about a cluster. */

import test from 'ava';
import { healthOf } from '../../lib/console/health.js';
import type { ClusterInfo, NodeInfo } from '../../lib/core/cluster/cluster-info.js';

/** Each node is alive and owns 100 of the slots, unless its entry says otherwise. */
function clusterOf(given: readonly Partial<NodeInfo>[], slots: number, needed = 1): ClusterInfo {
  const usual = { generation: 1, state: 'alive', weight: 1, zone: '', slots: 100, connections: 0, version: '1.0.0' };
  const nodes = given.map((node, index) => ({ ...usual, id: `n${index}`, url: `http://n${index}`, ...node }));
  const load = { nodes: needed, why: 'too many clients' };
  return {
    cluster: 'shop',
    iteration: 'a',
    slots,
    copies: 3,
    acks: 2,
    self: 'n0',
    nodes,
    wanted: { ...load, load },
  } as unknown as ClusterInfo;
}

const FAILED = { state: 'failed', slots: 0 } as const;
const CASES: readonly [situation: string, ClusterInfo, says: RegExp][] = [
  ['all is well', clusterOf([{}, {}, {}, { state: 'left', slots: 0 }], 300), /^good Healthy: 3 nodes up/],
  ['it has one node', clusterOf([{}], 100), /^warn .*without copies: .*start 2 more nodes/],
  ['a node has failed', clusterOf([{}, {}, FAILED], 200), /^bad 1 node failed: Restart .*http:\/\/n2.*taken over/],
  ['a node was replaced at another URL', clusterOf([{}, {}, FAILED, {}], 300), /^warn .*replaced.*: halod forget n2$/],
  ['a node was restarted', clusterOf([{}, {}, { ...FAILED, replaced: true }, {}], 300), /^good Healthy: 3 nodes up/],
  ['too few nodes are left', clusterOf([{}, FAILED, FAILED], 100), /^bad 2 nodes failed: .*Fewer than 2 nodes/],
  ['slots have no owner', clusterOf([{}, {}, {}], 400), /^bad 100 slots without a live owner/],
  ['a node is silent', clusterOf([{}, { state: 'suspect' }, {}], 300), /^warn 1 node not answering: .*http:\/\/n1/],
  ['the load is too high', clusterOf([{}, {}, {}], 300, 5), /^warn .*Start 2 more nodes: too many clients/],
  ['a node drains', clusterOf([{}, {}, { state: 'draining' }], 300), /^warn 1 node draining: Wait/],
  ['an upgrade is unfinished', clusterOf([{}, {}, { version: '1.1.0' }], 300), /^warn Mixed versions: 1.0.0, 1.1.0/],
];

for (const [situation, cluster, says] of CASES) {
  test(`the console says first what matters if ${situation}`, (t) => {
    const { level, title, advice } = healthOf(cluster)[0]!;
    t.regex(`${level} ${title}: ${advice}`, says);
  });
}
