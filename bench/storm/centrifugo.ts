/** Starts Centrifugo's nodes for a storm, with history and recovery, on one Redis. */
import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { API_KEY } from '../harness/credentials.js';
import { centrifugoBinary } from '../peers/centrifugo.js';
import { type StartedCluster, startNodes } from '../peers/system.js';

interface NodeSettings {
  readonly client: object;
  readonly websocket?: object;
  readonly tls?: object | undefined;
}

/** Starts one node for each of the `settings`. */
export function startCentrifugo(directory: string, settings: readonly NodeSettings[]): Promise<StartedCluster> {
  const remaining = [...settings];
  return startNodes(settings.length, (port, redisPort) => {
    const { tls, ...own } = remaining.shift()!;
    const file = join(directory, `centrifugo-${port}.json`);
    const recovery = { history_size: 1_000, history_ttl: '600s', force_recovery: true };
    const configuration = {
      http_server: { address: '127.0.0.1', port, tls },
      log: { level: 'error' },
      usage_stats: { disabled: true },
      health: { enabled: true },
      http_api: { key: API_KEY },
      channel: { without_namespace: { allow_subscribe_for_client: true, ...recovery } },
      engine: { type: 'redis', redis: { address: [`redis://127.0.0.1:${redisPort}`] } },
      ...own,
    };
    writeFileSync(file, JSON.stringify(configuration));
    // The larger heap matches the tuned collector of `halod start`.
    return ['env', 'GOGC=400', centrifugoBinary(), '--config', file];
  });
}
