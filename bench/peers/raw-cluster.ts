/** Node.js processes that only pass messages on, over the same sockets as halod: the least that its design can cost in Node. */
import type { RunningProcess } from '../../lib/cli/start/processes.js';
import { freePort, startServer } from '../harness/servers.js';
import { rawWs } from './raw-ws.js';
import { type ComparedSystem, pauseForLinks, type StartedCluster, scriptCommand } from './system.js';

async function start(count: number): Promise<StartedCluster> {
  const linkPorts: string[] = [];
  for (let index = 0; index < count; index++) linkPorts.push(String(await freePort()));
  const endpoints: { host: string; port: number }[] = [];
  const nodes: RunningProcess[] = [];
  for (let index = 0; index < count; index++) {
    const port = await freePort();
    nodes.push(await startServer(scriptCommand('raw-cluster', port, String(index), ...linkPorts), port));
    endpoints.push({ host: '127.0.0.1', port });
  }
  await pauseForLinks(count);
  return { endpoints, nodes };
}

export const rawCluster: ComparedSystem = {
  ...rawWs,
  name: 'raw-cluster',
  title: 'bare Node relays',
  configuration: '`ws` 8 and plain TCP; the owner waits for one other node to confirm each message, but none stores it',
  isClustered: true,
  workloads: ['unicast', 'latency', 'cold', 'flat'],
  start,
};
