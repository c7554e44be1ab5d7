/** The servers that rows use, and the clients that connect to them. */
import { writeFileSync } from 'node:fs';
import type { Server as HttpServer } from 'node:http';
import { join } from 'node:path';
import { Centrifuge } from 'centrifuge';
import { type CreateNodeOptions, createNode, type Node } from 'halod';
import type { RedisClientType } from 'redis';
import { WebSocket } from 'ws';
import { type Client, type ClientOptions, connect, type Publisher, publisher } from '../../lib/client/index.js';
import { API_KEY, TOKEN_SECRET, tokenOf } from '../harness/credentials.js';
import { newChannels, newName, range, stamped, times } from '../harness/load.js';
import { temporaryDirectory } from '../harness/servers.js';
import { centrifugoBinary, centrifugoVersion } from '../peers/centrifugo.js';
import { untilAgreed } from '../peers/halod-cluster.js';
import { packageVersions, redisVersion, startNodes, startRedis } from '../peers/system.js';
import type { Fixture, Trial } from './row.js';
import { type AppProcess, appOf, task } from './tasks.js';

/** What each new server sends first, so that Node.js compiles the code that messages pass through. */
export const WARM_UP_MESSAGES = Number(process.env['BENCH_WARM_UP']);

/** One client process stands for many users and addresses, so their rates are raised. They are still checked. */
const RATES = {
  userMessageRate: 1_000_000,
  userByteRate: 2 ** 30,
  addressConnectRate: 100_000,
  addressMessageRate: 1_000_000,
  addressByteRate: 2 ** 30,
};

export interface AppCluster<State> extends Fixture {
  readonly apps: readonly [AppProcess<State>, AppProcess<State>, AppProcess<State>];
}

export interface NodeApp {
  readonly node: Node;
}

export type NodeApps<State = unknown> = AppCluster<State & NodeApp> & { readonly urls: readonly string[] };

/** Publishes to each of the channels in turn. `field` names an option that each message gets. */
export const publishInApp = task(
  async ({ node }: NodeApp, channels: readonly string[], count: number, parallel: number, field?: 'key') => {
    await times(count, parallel, (i) =>
      node.publish(
        channels[i % channels.length]!,
        stamped(),
        field && { key: `key${Math.floor(i / channels.length)}` },
      ),
    );
  },
);

/** Three apps with a node each. `open` adds what the apps have besides. */
export function withNodes<State>(open: (node: Node, server: HttpServer) => State | Promise<State>) {
  const start = appOf(async (server, options: CreateNodeOptions) => {
    const node = await createNode({
      ...RATES,
      ...options,
      server,
      data: false,
      apiKey: API_KEY,
      authenticate: ({ headers }) => ({ user: `${headers['x-user']}` }),
      // `halod/ai` refuses to work if users may read a chat that is not theirs
      authorize: (_who, _action, channel) => !channel.startsWith('ai:%'),
    });
    node.on('warning', (text) => text.includes('was kicked') || console.warn(text));
    return { ...(await open(node, server)), node };
  });
  return async (_size?: number, options: CreateNodeOptions = {}): Promise<NodeApps<State>> => {
    const first = await start(options);
    const joining = { ...options, seeds: [`${first.url}/halod`] };
    const apps = [first, ...(await Promise.all([start(joining), start(joining)]))] as const;
    const ports = apps.map(({ url }) => Number(new URL(url).port));
    await untilAgreed(ports.map((port) => ({ host: '127.0.0.1', port, basePath: '/halod', apiKey: API_KEY })));
    const channels = newChannels();
    await Promise.all(apps.map((app) => publishInApp(app, channels, WARM_UP_MESSAGES, 20)));
    return { apps, urls: apps.map(({ url }) => `${url}/halod`), pids: () => apps.map(({ pid }) => pid) };
  };
}

export const nodes = withNodes(() => ({}));

/** Three apps and one Redis. `packages` are those of bench/peers that `open` needs. */
export function withRedis<State>(
  packages: readonly string[],
  open: (redis: { host: string; port: number }, server: HttpServer) => State | Promise<State>,
) {
  const start = appOf(async (server, port: number) => open({ host: '127.0.0.1', port }, server));
  return async (): Promise<AppCluster<State>> => {
    const versions = { ...packageVersions(...packages), ...redisVersion() };
    const { port, pid } = await startRedis();
    const apps = await Promise.all([start(port), start(port), start(port)]);
    return { apps, versions, pids: () => [pid, ...apps.map((app) => app.pid)] };
  };
}

export const REDIS_FLOOR = 'Redis (floor)';

/** One Redis, and a connection to it from the client process. */
export async function bareRedis(): Promise<Fixture & { redis: RedisClientType; port: number }> {
  const versions = redisVersion();
  const { port, pid } = await startRedis();
  // not at the top, because every app would load it
  const { createClient } = await import('redis');
  const redis: RedisClientType = createClient({ socket: { host: '127.0.0.1', port } });
  await redis.connect();
  return { redis, port, versions, pids: () => [pid] };
}

/** Three Centrifugos and one Redis. Channels keep as much history as halod's, and those in `room:` have presence. */
export async function centrifugos() {
  const versions = { ...centrifugoVersion(), ...redisVersion() };
  const directory = temporaryDirectory();
  const open = { allow_subscribe_for_client: true };
  const history = { history_size: 1_000, history_ttl: '1h', force_recovery: true, allow_history_for_client: true };
  const presence = { presence: true, join_leave: true, force_push_join_leave: true, allow_presence_for_client: true };
  const { endpoints, nodes, brokers } = await startNodes(3, (port, redisPort) => {
    const configuration = {
      http_server: { address: '127.0.0.1', port },
      log: { level: 'error' },
      usage_stats: { disabled: true },
      client: { token: { hmac_secret_key: TOKEN_SECRET }, history_max_publication_limit: 1_000 },
      http_api: { key: API_KEY },
      channel: { without_namespace: { ...open, ...history }, namespaces: [{ name: 'room', ...open, ...presence }] },
      engine: { type: 'redis', redis: { address: `redis://127.0.0.1:${redisPort}` } },
    };
    const file = join(directory, `${port}.json`);
    writeFileSync(file, JSON.stringify(configuration));
    return [centrifugoBinary(), '--config', file];
  });
  const urls = endpoints.map(({ host, port }) => `http://${host}:${port}`);
  return { urls, versions, pids: () => [...nodes, ...brokers!].map(({ pid }) => pid) };
}

/** A user's page, which closes with the trial. */
export function pageAt(trial: Trial, url: string, user = newName(), options: ClientOptions = {}): Client {
  const client = connect(url, { ...options, headers: { 'x-user': user } });
  trial.defer(() => client.close());
  return client;
}

/** A page that passes the messages of these channels to the trial's inbox. */
export async function readerAt(trial: Trial, url: string, channels: readonly string[], options?: ClientOptions) {
  const client = pageAt(trial, url, newName(), options);
  for (const channel of channels) client.subscribe(channel).on('message', ({ data }) => trial.inbox.receive(data));
  await client.ready();
}

export function publisherAt(trial: Trial, urls: readonly string[]): Publisher {
  const backend = publisher(urls, { apiKey: API_KEY });
  trial.defer(() => backend.close());
  return backend;
}

export function centrifugeAt(trial: Trial, url: string, user = newName()): Centrifuge {
  const address = `${url.replace('http', 'ws')}/connection/websocket`;
  const client = new Centrifuge(address, { websocket: WebSocket, token: tokenOf(user), timeout: 60_000 });
  trial.defer(() => client.disconnect());
  client.connect();
  return client;
}

/** Posts JSON with the API key, in the headers of both halod and Centrifugo. */
export async function post<Answer>(url: string, body: object): Promise<Answer> {
  const headers = { authorization: `Bearer ${API_KEY}`, 'x-api-key': API_KEY, 'content-type': 'application/json' };
  const response = await fetch(url, { method: 'POST', headers, body: JSON.stringify(body) });
  const text = await response.text();
  if (!response.ok || text.includes('"error"')) throw new Error(`${url} answered ${response.status}: ${text}`);
  return JSON.parse(text) as Answer;
}

/** Calls `open` for each of `count` users, who are spread evenly over three servers. */
export async function forUsers<T>(count: number, open: (server: 0 | 1 | 2, i: number) => Promise<T>): Promise<T[]> {
  const users = range(count).map(() => undefined as T);
  await times(count, 20, async (i) => (users[i] = await open((i % 3) as 0 | 1 | 2, i)));
  return users;
}
