/** `halod drain`: asks a node to leave, and waits until it has left and its ports and its directory are free. */

import { createInterface } from 'node:readline';
import { Readable } from 'node:stream';
import { setTimeout as pause } from 'node:timers/promises';
import type { ClusterInfo } from '../core/cluster/cluster-info.js';
import { CommandError } from './failure.js';
import { colour, countOf, note, printJson, printLine } from './output.js';
import { type CommonOptions, call, clientsOf, getCluster, nodeUrl, openStream } from './request.js';

const STATE_POLL_INTERVAL_MS = 250;

interface Drain {
  readonly id: string;
  /** Resolves when the node has freed its ports and its directory, or when the connection breaks. */
  readonly freed?: Promise<unknown>;
}

export async function runDrain(options: CommonOptions & { readonly wait: boolean }): Promise<void> {
  const clusterBefore = await getCluster(options);
  // several nodes may share the address, so only the answer says which of them leaves
  const { id, freed } = options.wait ? await startWatchedDrain(options) : await call<Drain>(options, '/v1/drain', {});
  const url = nodeUrl(options.node);
  if (!options.wait) {
    if (options.json) return printJson({ event: 'draining', id, url });
    return printLine(`${url} is draining`);
  }
  const nodeBefore = clusterBefore.nodes.find((node) => node.id === id);
  const othersServe = clusterBefore.nodes.some((node) => node.id !== id && ['alive', 'suspect'].includes(node.state));
  const plan = othersServe
    ? `it hands over ${countOf(nodeBefore?.slots ?? 0, 'slot')} and moves its clients`
    : 'no other node serves, so it disconnects its clients, and only --data keeps its history';
  if (!options.json) note(`${url} is draining: ${plan}`);
  // the node owns all its slots until it has left, so only its clients show the progress
  let reportedClients = 0;
  for (;;) {
    await pause(STATE_POLL_INTERVAL_MS);
    const node = (await getClusterIfUp(options))?.nodes.find((node) => node.id === id);
    if (!node || node.state === 'left') break;
    // a higher generation means that a supervisor has already restarted the node
    if (nodeBefore !== undefined && node.generation > nodeBefore.generation) break;
    if (node.state === 'failed') throw new CommandError('node-failed', `${node.url} ended before it had left`);
    const clients = clientsOf(node);
    if (clients !== reportedClients && !options.json) note(`  ${countOf(clients, 'client')} left to move`);
    reportedClients = clients;
  }
  await freed;
  if (options.json) printJson({ event: 'left', id, url });
  else printLine(`${colour('green', 'done')} ${url} has left`);
}

/** With the header `halod-wait`, a node sends one line, and keeps its response open until it has stopped. */
async function startWatchedDrain(options: CommonOptions): Promise<Drain> {
  const input = Readable.from(
    await openStream(options, '/v1/drain', { method: 'POST', headers: { 'halod-wait': '1' } }),
  );
  const lines = createInterface({ input })[Symbol.asyncIterator]();
  const { id } = JSON.parse((await lines.next()).value!) as Drain;
  return { id, freed: lines.next().catch(() => undefined) };
}

/** Returns undefined if no node serves any more, as after draining the last one. */
async function getClusterIfUp(options: CommonOptions): Promise<ClusterInfo | undefined> {
  try {
    return await getCluster(options);
  } catch (error) {
    if (error instanceof CommandError && (error.code === 'unreachable' || error.code === 'draining')) return undefined;
    throw error;
  }
}
