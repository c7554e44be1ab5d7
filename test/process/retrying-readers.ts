/** A thread with readers that ask again and again. It reports each status that is new. */
import { Agent, get } from 'node:http';
import { parentPort, workerData } from 'node:worker_threads';

const { url, count } = workerData as { url: string; count: number };
const statuses = new Set<number | undefined>();

function ask(agent: Agent): void {
  get(url, { agent }, (response) => {
    if (!statuses.has(response.statusCode)) parentPort!.postMessage(response.statusCode);
    statuses.add(response.statusCode);
    response.on('error', () => undefined).resume();
  })
    .on('error', () => undefined)
    .on('close', () => ask(agent));
}

for (let i = 0; i < count; i++) ask(new Agent({ keepAlive: true }));
