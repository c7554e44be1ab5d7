/** Centrifugo: one process per node; with more than one node, messages go through Redis, which then keeps the history too. */

import { existsSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { API_KEY, TOKEN_SECRET, writeCertificate } from '../harness/credentials.js';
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
  const buildInfo = outputOf(['go', 'version', '-m', outputOf(['which', centrifugoBinary()])]);
  const moduleVersion = new RegExp(`\\smod\\s+${MODULE}\\s+v(\\S+)`).exec(buildInfo)?.[1];
  return { ...reported, ...(moduleVersion === undefined ? {} : { centrifugo: moduleVersion }) };
}

interface Features {
  /** The messages kept of each channel. */
  readonly history?: number | undefined;
  /** With TLS, tokens and an API key, and with Redis writing to disk. */
  readonly isSecure?: boolean;
}

function configurationOf(
  port: number,
  redisPorts: readonly number[],
  { history, isSecure }: Features,
  certificate: ReturnType<typeof writeCertificate> | undefined,
): string {
  const recovery = { history_size: history, history_ttl: '600s', force_recovery: true };
  const tls = certificate && { enabled: true, cert_pem: certificate.cert, key_pem: certificate.key };
  const access = isSecure ? { token: { hmac_secret_key: TOKEN_SECRET } } : { insecure: true };
  const address = redisPorts.map((redisPort) => `redis://127.0.0.1:${redisPort}`);
  return JSON.stringify({
    http_server: { address: '127.0.0.1', port, tls },
    log: { level: 'error' },
    usage_stats: { disabled: true },
    client: { ...access, recovery_max_publication_limit: HISTORY_MESSAGES },
    http_api: isSecure ? { key: API_KEY } : { insecure: true },
    channel: { without_namespace: { allow_subscribe_for_client: true, ...(history !== undefined && recovery) } },
    engine: address.length > 0 ? { type: 'redis', redis: { address } } : undefined,
  });
}

function systemOf(
  features: Features,
  description: Omit<ComparedSystem, 'isClustered' | 'versions' | 'start'>,
): ComparedSystem {
  return {
    ...description,
    isClustered: true,
    versions: () => ({ ...centrifugoVersion(), ...redisVersion() }),
    async start(nodes, directory, { shards, history = features.history }) {
      const certificate = features.isSecure ? writeCertificate(directory) : undefined;
      const commandOf = (port: number, ...redisPorts: number[]) => {
        const file = join(directory, `centrifugo-${port}.json`);
        writeFileSync(file, configurationOf(port, redisPorts, { ...features, history }, certificate));
        // the larger heap matches the tuned collector of `halod start`
        return [...(features.isSecure ? ['env', 'GOGC=400'] : []), centrifugoBinary(), '--config', file];
      };
      if (!features.isSecure) return startNodes(nodes, commandOf, { shards });
      const cluster = await startNodes(nodes, commandOf, { dataDirectory: directory });
      return { ...cluster, endpoints: cluster.endpoints.map((each) => ({ ...each, isSecure: true, apiKey: API_KEY })) };
    },
  };
}

export const centrifugo = systemOf(
  {},
  {
    name: 'centrifugo',
    title: 'Centrifugo + Redis',
    guarantee: 'at most once',
    configuration:
      'readers over its WebSocket in JSON; the publisher posts batches to the HTTP API (3 nodes: over 2 connections, commands of a batch in parallel; 1 node: over 8, one command after the other); no tokens, no presence, no history; 3 nodes: Redis engine',
    wire: 'centrifugo',
  },
);

export const centrifugoHistory = systemOf(
  { history: HISTORY_MESSAGES },
  {
    name: 'centrifugo-history',
    title: 'Centrifugo + Redis, history',
    guarantee: 'missed messages are replayed',
    configuration:
      'as Centrifugo, 5,000 messages kept per channel (3 nodes: in Redis streams), forced recovery from epoch and offset, with all missed messages in one answer',
    wire: 'centrifugo-history',
  },
);

export const centrifugoProduction = systemOf(
  { history: 1_000, isSecure: true },
  {
    name: 'centrifugo-production',
    title: 'Centrifugo + Redis, production',
    guarantee: 'missed messages are replayed',
    configuration:
      'as Centrifugo with history, with 1,000 messages kept per channel, GOGC=400, TLS, HS256 tokens and an API key; 3 nodes: one Redis without TLS or a replica, with an append-only file (fsync once a second)',
    wire: 'centrifugo-history',
    workloads: ['unicast', 'latency', 'idle'],
  },
);
