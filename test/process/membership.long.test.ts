/** Real processes find each other, die, pause, leave and restart. */
import test from 'ava';
import { until } from '../../bench/torture/harness/cluster.js';
import type { ClusterInfo } from '../../lib/core/cluster/cluster-info.js';
import { makeCluster, PATIENCE_MS, startCluster } from './started.js';

test.serial('three processes find each other, agree on one table, and share the slots evenly', async (t) => {
  const cluster = await startCluster(t, 3);
  const view = await cluster.untilAgreed(PATIENCE_MS);
  t.is(view.nodes.length, 3);
  const slots = view.nodes.map((node) => node.slots);
  t.true(Math.max(...slots) - Math.min(...slots) <= 1, slots.join());
});

test.serial(
  'the others declare a killed process dead, and when it restarts with the same id, they use the same table as before',
  async (t) => {
    const cluster = await startCluster(t, 3);
    const before = await cluster.untilAgreed(PATIENCE_MS);
    const { id } = cluster.node('n2');
    await cluster.node('n2').kill();
    const whileDead = await cluster.untilAgreed(PATIENCE_MS);
    t.not(whileDead.iteration, before.iteration);
    t.is(stateIn(whileDead, id), 'failed');
    const restarted = await cluster.start('n2');
    t.is(restarted.id, id);
    const after = await cluster.untilAgreed(PATIENCE_MS);
    t.is(after.iteration, before.iteration);
    t.deepEqual(ownerIds(after), ownerIds(before));
  },
);

test.serial(
  'the others declare a paused process dead until it continues, and after that it suspects none of the others',
  async (t) => {
    const cluster = await startCluster(t, 3);
    const before = await cluster.untilAgreed(PATIENCE_MS);
    const paused = cluster.node('n3');
    const others = cluster.live.filter((node) => node !== paused);
    paused.signal('SIGSTOP');
    t.is(stateIn(await cluster.untilAgreed(PATIENCE_MS, others), paused.id), 'failed');
    paused.signal('SIGCONT');
    // the result is the view of the first of these nodes
    const after = await cluster.untilAgreed(PATIENCE_MS, [paused, ...others]);
    t.is(after.iteration, before.iteration);
    for (const other of others) t.is(stateIn(after, other.id), 'alive');
  },
);

test.serial('a node that gets SIGTERM hands over its slots, leaves and exits with 0', async (t) => {
  const cluster = await startCluster(t, 3);
  const leaving = cluster.node('n1');
  leaving.signal('SIGTERM');
  t.is(await leaving.exited, 0);
  await until('the others know that it has left', PATIENCE_MS, async () => {
    // they may already have forgotten it
    return (stateIn(await cluster.untilAgreed(PATIENCE_MS), leaving.id) ?? 'left') === 'left';
  });
  const phases = leaving.log.filter((line) => line.includes('"phase"')).map((line) => JSON.parse(line).phase as string);
  t.is(phases.at(-1), 'left');
});

test.serial('a draining node exits immediately on a second signal', async (t) => {
  const cluster = await startCluster(t, 1);
  const node = cluster.node('n1');
  node.signal('SIGTERM');
  node.signal('SIGINT');
  // 128 plus the number of the signal, or 0 if the process had already left
  t.true([0, 130, 143].includes((await node.exited) as number));
});

const SECRET = ['--cluster-secret', 'the right one'] as const;

for (const [difference, options] of [
  ['another cluster name', [...SECRET, '--cluster', 'other']],
  ['another number of slots', [...SECRET, '--slots', '256']],
  ['another secret', ['--cluster-secret', 'the wrong one']],
  ['no secret', []],
] as const) {
  test.serial(
    `a node with ${difference} is refused, exits with 2, says why, and does not disturb the others`,
    async (t) => {
      const cluster = makeCluster(t);
      for (const name of ['n1', 'n2']) await cluster.start(name, SECRET);
      const before = await cluster.untilAgreed(PATIENCE_MS);
      const error = await t.throwsAsync(cluster.start('stranger', options));
      // the error for a node that exited with 2
      t.is(error.name, 'UsageError');
      t.regex(error.message, difference.includes('secret') ? /secret/i : /cluster|slots/i);
      const after = await cluster.untilAgreed(PATIENCE_MS);
      t.is(after.iteration, before.iteration);
      t.is(after.nodes.length, 2);
    },
  );
}

function stateIn({ nodes }: ClusterInfo, id: string): string | undefined {
  return nodes.find((node) => node.id === id)?.state;
}

/** By slot, the id of its owner. `owners` are indices into `nodes`, whose order may differ between two answers. */
function ownerIds({ owners, nodes }: { owners: readonly number[]; nodes: readonly { id: string }[] }): string[] {
  return owners.map((owner) => nodes[owner]!.id);
}
