/** Centrifugo: one process per node; with more than one node, messages go through Redis, which then keeps the history too. */
import { existsSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { outputOf } from '../harness/machine.js';
import { type ComparedSystem, redisVersion, startNodes, type Versions, versionOf } from './system.js';

const MODULE = 'github.com/centrifugal/centrifugo/v6';
const OWN_BINARY = 'bench/peers/bin/centrifugo';
export const HISTORY_MESSAGES = 5_000;

/** The binary installed for the benchmark, or else the one on the `PATH`. */
export function centrifugoBinary(): string {
  return existsSync(OWN_BINARY) ? OWN_BINARY : 'centrifugo';
}

export function centrifugoVersion(): Versions {
  const install = `GOBIN=$PWD/bench/peers/bin go install ${MODULE}@v6.9.1`;
  const reported = versionOf('centrifugo', [centrifugoBinary(), 'version'], /v([\d.]+)/, install);
  // A binary built by `go install` reports no real version, but contains that of the module from which it was built.
  const buildInfo = outputOf(['go', 'version', '-m', centrifugoBinary()]);
  const moduleVersion = new RegExp(`\\smod\\s+${MODULE}\\s+v(\\S+)`).exec(buildInfo)?.[1];
  return { ...reported, ...(moduleVersion === undefined ? {} : { centrifugo: moduleVersion }) };
}

function configurationOf(port: number, redisPort: number | undefined, hasHistory: boolean): string {
  const history = { history_size: HISTORY_MESSAGES, history_ttl: '600s', force_recovery: true };
  return JSON.stringify({
    http_server: { address: '127.0.0.1', port },
    log: { level: 'error' },
    usage_stats: { disabled: true },
    // Clients need no token: any of them may connect, subscribe and publish.
    client: { insecure: true, recovery_max_publication_limit: HISTORY_MESSAGES },
    http_api: { insecure: true },
    channel: hasHistory ? { without_namespace: history } : undefined,
    engine: redisPort && { type: 'redis', redis: { address: [`redis://127.0.0.1:${redisPort}`] } },
  });
}

function systemOf(
  hasHistory: boolean,
  description: Omit<ComparedSystem, 'isClustered' | 'versions' | 'start'>,
): ComparedSystem {
  return {
    ...description,
    isClustered: true,
    versions: () => ({ ...centrifugoVersion(), ...redisVersion() }),
    start: (nodes, directory) =>
      startNodes(nodes, (port, redisPort) => {
        const file = join(directory, `centrifugo-${port}.json`);
        writeFileSync(file, configurationOf(port, redisPort, hasHistory));
        return [centrifugoBinary(), '--config', file];
      }),
  };
}

export const centrifugo = systemOf(false, {
  name: 'centrifugo',
  title: 'Centrifugo + Redis',
  guarantee: 'at most once',
  configuration:
    'readers over its WebSocket in JSON; the publisher posts batches to the HTTP API (3 nodes: over 2 connections, commands of a batch in parallel; 1 node: over 8, one command after the other); no tokens, no presence, no history; 3 nodes: Redis engine',
  wire: 'centrifugo',
});

export const centrifugoHistory = systemOf(true, {
  name: 'centrifugo-history',
  title: 'Centrifugo + Redis, history',
  guarantee: 'missed messages are replayed',
  configuration:
    'as Centrifugo, 5,000 messages kept per channel (3 nodes: in Redis streams), forced recovery from epoch and offset, with all missed messages in one answer',
  wire: 'centrifugo-history',
});
