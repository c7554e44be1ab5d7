/** A process with a client on each transport. Each publishes the time, and reads what the clients and the worker publish. */
import { setTimeout as pause } from 'node:timers/promises';
import { publisher } from '../../lib/client/index.js';
import { exposeToParent } from '../harness/remote.js';
import { connectAs, SECRETS, TRANSPORTS } from '../soak/cluster.js';

export interface TickingClients {
  /** The pairs of source and reader between which no message that was published after this time has arrived. */
  silentSince(time: number): string[];
  gaps(): number;
}

const TICK_MS = 200;

/** Waits for each publish, so that the time to work off a queue of old ticks is not measured. */
async function keepPublishing(publish: () => Promise<unknown>): Promise<never> {
  for (;;) {
    // publishes time out while the nodes are suspended
    await publish().catch(() => undefined);
    await pause(TICK_MS);
  }
}

exposeToParent((urls: readonly string[]): TickingClients => {
  /** For each pair of source and reader, when the newest message that has arrived was published. */
  const newest = new Map<string, number>();
  let gaps = 0;
  const backend = publisher(urls, { apiKey: SECRETS.apiKey });
  void keepPublishing(() => backend.publish('job:tick', { replyTo: 'tick:worker', result: Date.now() }));
  for (const transport of TRANSPORTS) {
    const client = connectAs(transport, urls, transport);
    void keepPublishing(() => client.publish(`tick:${transport}`, Date.now()));
    for (const source of [...TRANSPORTS, 'worker']) {
      const pair = `${source} → ${transport}`;
      newest.set(pair, 0);
      const ticks = client.subscribe<number>(`tick:${source}`);
      ticks.on('message', ({ data }) => newest.set(pair, data));
      ticks.on('gap', () => gaps++);
    }
  }
  return { silentSince: (time) => [...newest.keys()].filter((pair) => newest.get(pair)! <= time), gaps: () => gaps };
});
