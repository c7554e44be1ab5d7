/** Says whether a cluster is healthy and, if not, what its operator should do. */
import type { ClusterInfo } from '../core/cluster/cluster-info.js';
import type { SourceStatus } from '../node/services/sources/status.js';
import { countOf, isLive } from './cluster.js';

export interface HealthNote {
  readonly level: 'good' | 'warn' | 'bad';
  readonly title: string;
  readonly advice: string;
}

/** A note names at most this many nodes, because the table lists them all. */
const NAMED_MAX = 3;

/** At least one note, the most urgent first. */
export function healthOf(cluster: ClusterInfo, sources: readonly SourceStatus[] = []): HealthNote[] {
  const notes = [...outages(cluster), ...stoppedSources(sources), ...risks(cluster)];
  if (notes.length > 0) return notes;
  const live = cluster.nodes.filter(isLive).length;
  const copies = countOf(cluster.copies, 'node');
  return [
    { level: 'good', title: 'Healthy', advice: `${countOf(live, 'node')} up. Each message is kept on ${copies}.` },
  ];
}

function* outages({ nodes, slots, copies, acks }: ClusterInfo): Generator<HealthNote> {
  const live = nodes.filter(isLive);
  const failed = failedAndNotReplaced(nodes);
  const unowned = slots - live.reduce((sum, node) => sum + node.slots, 0);
  if (failed.length > 0) {
    let effect = unowned > 0 ? '' : 'The other nodes have taken over.';
    if (live.length < acks)
      effect = `Fewer than ${acks} nodes are left, so a new message has too few copies or is refused.`;
    const forget = `halod forget ${failed.map(({ id }) => id).join(' ')}`;
    const advice = `Restart ${addressesOf(failed)}. If the process runs, check the network. ${effect} If you have stopped it for good, or replaced it at another address, run: ${forget}`;
    // The cluster cannot tell a replacement at another URL from an added node. With enough copies, this is only a warning.
    const level = live.length < copies || unowned > 0 ? 'bad' : 'warn';
    yield { level, title: `${countOf(failed.length, 'node')} failed`, advice };
  }
  if (unowned > 0) {
    const advice =
      'Their channels cannot be used. If this lasts, start the missing nodes, and check the seeds of this one.';
    yield { level: 'bad', title: `${countOf(unowned, 'slot')} without a live owner`, advice };
  }
}

function failedAndNotReplaced(nodes: ClusterInfo['nodes']): ClusterInfo['nodes'] {
  return nodes.filter(({ state, replaced }) => state === 'failed' && !replaced);
}

function stoppedSources(sources: readonly SourceStatus[]): HealthNote[] {
  return sources
    .filter(({ state }) => state === 'retrying' || state === 'waiting')
    .map(({ name, error }) => ({ level: 'warn', title: `The source ${name} is not read`, advice: error ?? '' }));
}

function* risks({ nodes, copies, wanted }: ClusterInfo): Generator<HealthNote> {
  const live = nodes.filter(isLive);
  const inState = (state: string) => nodes.filter((node) => node.state === state);
  const warn = (title: string, advice: string): HealthNote => ({ level: 'warn', title, advice });
  const suspect = inState('suspect');
  if (suspect.length > 0)
    yield warn(
      `${countOf(suspect.length, 'node')} not answering`,
      `Check the load and network of ${addressesOf(suspect)}.`,
    );
  if (live.length < copies && failedAndNotReplaced(nodes).length === 0) {
    const title = live.length === 1 ? 'Running on one node, without copies' : `Only ${live.length} of ${copies} copies`;
    yield warn(title, `For production, start ${countOf(copies - live.length, 'more node')} with this one as a seed.`);
  }
  if (wanted.load.nodes > live.length)
    yield warn(
      'More nodes are needed',
      `Start ${countOf(wanted.load.nodes - live.length, 'more node')}: ${wanted.load.why}.`,
    );
  for (const state of ['joining', 'draining']) {
    const { length } = inState(state);
    if (length > 0)
      yield warn(`${countOf(length, 'node')} ${state}`, 'Wait for this to end before you stop another node.');
  }
  const versions = [...new Set(live.map(({ version }) => version))];
  if (versions.length > 1)
    yield warn(`Mixed versions: ${versions.join(', ')}`, 'Finish the upgrade, one node at a time.');
}

function addressesOf(nodes: ClusterInfo['nodes']): string {
  const named = nodes.slice(0, NAMED_MAX).map(({ url }) => url);
  return named.join(', ') + (nodes.length > NAMED_MAX ? ` and ${nodes.length - NAMED_MAX} more` : '');
}
