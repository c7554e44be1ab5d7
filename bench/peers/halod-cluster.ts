/** Starts halod's nodes for a comparison, with `halod start` or inside apps, and waits until they share the slots. */
import { once } from 'node:events';
import { get, type IncomingMessage } from 'node:http';
import { join } from 'node:path';
import { json } from 'node:stream/consumers';
import { nodeCommand, startNodeProcess } from '../../lib/cli/start/processes.js';
import type { ClusterInfo } from '../../lib/core/cluster/cluster-info.js';
import { API_KEY, CLUSTER_SECRET, TOKEN_SECRET, writeCertificate } from '../harness/credentials.js';
import { dial } from '../harness/dial.js';
import { freePort, serverEnvironment, startServer } from '../harness/servers.js';
import { until } from '../torture/harness/cluster.js';
import { type StartedCluster, scriptCommand } from './system.js';
import { appHeaders, type Endpoint } from './wires/wire.js';

const START_TIMEOUT_MS = 60_000;
const SECRETS = ['--api-key', API_KEY, '--token-secret', TOKEN_SECRET, '--cluster-secret', CLUSTER_SECRET];

export interface HalodSetup {
  readonly options?: readonly string[];
  readonly onDisk?: boolean;
  /** With TLS, tokens, an API key and a cluster secret. */
  readonly isSecure?: boolean;
  /** With tokens, an API key and a cluster secret, even without TLS. */
  readonly hasSecrets?: boolean;
  /** The folder of another build of halod. @throws if there is none */
  readonly release?: () => string;
  /** The program that runs the nodes instead of Node.js. */
  readonly runtime?: string;
}

export async function startStandalone(count: number, directory: string, setup: HalodSetup): Promise<StartedCluster> {
  const { options = [], onDisk, isSecure, hasSecrets = isSecure, release, runtime = process.execPath } = setup;
  const shared = [
    '--port',
    '0',
    ...options,
    ...(isSecure ? tlsOptions(directory) : []),
    ...(hasSecrets ? SECRETS : []),
    // the tokens list no channels, because Centrifugo gets the same ones
    ...(hasSecrets && !release ? ['--users-may', 'read:*,publish:*'] : []),
  ];
  const main = release && join(release(), 'dist/lib/cli/main.js');
  const start = (index: number, ...seed: string[]) => {
    const data = onDisk ? ['--data', join(directory, `node-${index}`)] : [];
    const settings = { environment: serverEnvironment(), readyTimeoutMs: START_TIMEOUT_MS };
    return startNodeProcess(nodeCommand([...shared, ...data, ...seed], main).with(0, runtime), settings);
  };
  const first = await start(0);
  const others = Array.from({ length: count - 1 }, (_, index) => start(index + 1, '--seed', first.url));
  const nodes = [first, ...(await Promise.all(others))];
  const endpoints = nodes.map(({ port }) => ({
    host: '127.0.0.1',
    port,
    ...(isSecure && { isSecure }),
    ...(hasSecrets && { apiKey: API_KEY }),
  }));
  await untilAgreed(endpoints);
  return { endpoints, nodes };
}

export async function startEmbedded(count: number): Promise<StartedCluster> {
  const ports: number[] = [];
  for (let index = 0; index < count; index++) ports.push(await freePort());
  const nodes = await Promise.all(
    ports.map((port) => startServer(scriptCommand('embedded', port, `${ports[0]}`), port)),
  );
  const endpoints = ports.map((port) => ({ host: '127.0.0.1', port, basePath: '/halod', apiKey: API_KEY }));
  await untilAgreed(endpoints);
  return { endpoints, nodes };
}

function tlsOptions(directory: string): string[] {
  const { cert, key } = writeCertificate(directory);
  return ['--tls-cert', cert, '--tls-key', key, '--tls-ca', cert];
}

export async function untilAgreed(endpoints: readonly Endpoint[]): Promise<void> {
  await until('all nodes agree', START_TIMEOUT_MS, async () => {
    const views = await Promise.all(endpoints.map(viewAt));
    return views.every(
      ({ iteration, nodes = [] }) =>
        iteration === views[0]!.iteration && nodes.filter(({ slots }) => slots > 0).length === endpoints.length,
    );
  });
}

/** A node that is still starting answers with an error, which has none of the fields. */
export async function viewAt(endpoint: Endpoint): Promise<Partial<ClusterInfo>> {
  const { host, port, basePath = '' } = endpoint;
  const request = get({
    host,
    port,
    path: `${basePath}/v1/cluster`,
    headers: appHeaders(endpoint),
    createConnection: () => dial(endpoint),
  });
  const [response] = (await once(request, 'response')) as [IncomingMessage];
  return (await json(response)) as Partial<ClusterInfo>;
}
