/**
 * A deploy without notice: three new instances start behind nginx, and the three old ones are killed. All users return to the
 * new ones, which look up each session in PostgreSQL.
 */
import { join } from 'node:path';
import { fileURLToPath, pathToFileURL } from 'node:url';
import pg from 'pg';
import type { RunningProcess } from '../../lib/cli/start/processes.js';
import { freePort, knowsNoData, startServer } from '../harness/servers.js';
import { sum } from '../harness/stats.js';
import { PASSWORD, startPostgres } from '../sources/servers.js';
import { until } from '../torture/harness/cluster.js';
import type { StormAppSetup } from './app.js';
import { startCentrifugo } from './centrifugo.js';
import { startNginx } from './nginx.js';
import type { Scene, SceneSetup } from './scene.js';

const INSTANCES = 3;
/** They connect to the new instances before the kill. They are few, so that those instances stay cold. */
const OTHERS = 20;
const READY_TIMEOUT_MS = 90_000;
const APP = fileURLToPath(new URL('app.js', import.meta.url));

type AppSettings = Pick<StormAppSetup, 'database' | 'queryMs'>;

interface Deployment {
  /** The ports to which nginx forwards. */
  readonly ports: readonly number[];
  readonly appPorts: readonly number[];
  readonly nodeUrls: readonly string[];
  readonly servers: readonly RunningProcess[];
}

interface Deployments {
  readonly old: Deployment;
  startNew(): Promise<Deployment>;
}

const urlOf = (port: number): string => `http://127.0.0.1:${port}`;
const freePorts = (count: number): Promise<number[]> => Promise.all(Array.from({ length: count }, () => freePort()));
const startApp = (setup: StormAppSetup): Promise<RunningProcess> =>
  startServer([process.execPath, APP, JSON.stringify(setup)], setup.port);

function untilReady(url: string): Promise<boolean> {
  return until(`${url} is ready`, READY_TIMEOUT_MS, async () => (await fetch(`${url}/readyz`)).ok);
}

async function halodDeployments({ release }: SceneSetup, settings: AppSettings): Promise<Deployments> {
  const module = release ? pathToFileURL(join(release, 'dist/lib/bundled/halod.js')).href : 'halod';
  const inMemory = knowsNoData(release) && { data: false as const };
  const oldPorts = await freePorts(INSTANCES);
  const start = async (deployment: string, ports: readonly number[]): Promise<Deployment> => {
    const seedsOf = (port: number) => (port === oldPorts[0] ? [] : [`127.0.0.1:${oldPorts[0]}`]);
    const servers = await Promise.all(
      ports.map((port) =>
        startApp({ ...settings, port, node: { module, deployment, seeds: seedsOf(port), ...inMemory } }),
      ),
    );
    const nodeUrls = ports.map((port) => `${urlOf(port)}/halod`);
    await Promise.all(nodeUrls.map(untilReady));
    return { ports, appPorts: ports, nodeUrls, servers };
  };
  return { old: await start('old', oldPorts), startNew: async () => start('new', await freePorts(INSTANCES)) };
}

/** Each node asks an app of its own. Redis is not replaced. */
async function centrifugoDeployments({ directory }: SceneSetup, settings: AppSettings): Promise<Deployments> {
  const appPorts = await freePorts(2 * INSTANCES);
  const apps = await Promise.all(appPorts.map((port) => startApp({ ...settings, port })));
  const nodeSettings = appPorts.map((port) => ({
    client: { proxy: { connect: { enabled: true, endpoint: `${urlOf(port)}/connect`, http_headers: ['Cookie'] } } },
    websocket: { handler_prefix: '/halod/connection/websocket' },
  }));
  const { endpoints, nodes, brokers = [] } = await startCentrifugo(directory, nodeSettings);
  const deploymentAt = (first: number, ...shared: readonly RunningProcess[]): Deployment => {
    const part = <T>(all: readonly T[]) => all.slice(first, first + INSTANCES);
    const ports = part(endpoints).map(({ port }) => port);
    const servers = [...part(nodes), ...part(apps), ...shared];
    return { ports, appPorts: part(appPorts), nodeUrls: ports.map(urlOf), servers };
  };
  return { old: deploymentAt(0), startNew: async () => deploymentAt(INSTANCES, ...brokers) };
}

/** A user's name is also the id of the user's session. */
async function createSessions(database: pg.ClientConfig, names: readonly string[]): Promise<void> {
  const pool = new pg.Pool(database);
  // PostgreSQL accepts connections before it can answer them.
  await until('PostgreSQL answers', READY_TIMEOUT_MS, () => pool.query('SELECT 1').catch(() => undefined));
  await pool.query('CREATE TABLE sessions (id text PRIMARY KEY, name text)');
  await pool.query('INSERT INTO sessions SELECT name, name FROM unnest($1::text[]) AS name', [names]);
  await pool.end();
}

export async function deploy(setup: SceneSetup): Promise<Scene> {
  const postgres = await startPostgres();
  const database = { host: '127.0.0.1', port: postgres.port, user: 'app', password: PASSWORD, database: 'postgres' };
  const names = Array.from({ length: OTHERS + setup.users }, (_, index) => `u${index}`);
  await createSessions(database, names);
  const start = setup.system === 'halod' ? halodDeployments : centrifugoDeployments;
  const { old, startNew } = await start(setup, { database, queryMs: setup.queryMs });
  const nginx = await startNginx(setup.directory, old.ports);
  const url = `${nginx.url}/halod`;
  const users = names.map((name) => ({ name, url }));
  return {
    returning: users.slice(OTHERS),
    others: users.slice(0, OTHERS),
    publicUrls: [url],
    login: 'cookie',
    async prepare() {
      const { ports, appPorts, nodeUrls, servers } = await startNew();
      await nginx.switchTo(ports);
      const lookupsAt = async (port: number) => Number(await (await fetch(`${urlOf(port)}/lookups`)).text());
      const lookups = async () => sum(await Promise.all(appPorts.map(lookupsAt)));
      return { victims: old.servers, nodeUrls, servers, surroundings: [nginx.server, postgres.process], lookups };
    },
  };
}
