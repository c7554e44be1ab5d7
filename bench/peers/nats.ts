/** NATS core and JetStream: a full mesh of nats-server. Readers use its WebSocket port, the publisher its TCP port. */
import { randomUUID } from 'node:crypto';
import { writeFileSync } from 'node:fs';
import { connect } from 'node:net';
import { join } from 'node:path';
import { setTimeout as pause } from 'node:timers/promises';
import { freePort, startServer } from '../harness/servers.js';
import { type ComparedSystem, pauseForLinks, type StartedCluster, versionOf } from './system.js';
import { streamOf } from './wires/jetstream.js';

const REPLICAS_MAX = 3;
const REQUEST_TRIES_MAX = 100;
const REQUEST_RETRY_MS = 250;

interface Ports {
  readonly client: number;
  readonly websocket: number;
  readonly cluster: number;
}

/** Where JetStream keeps its stream. */
interface Streams {
  readonly storage: 'memory' | 'file';
  readonly syncsAlways?: boolean;
}

/** Servers form groups of three, and each stream is placed on one group. `index` is that of a server or of a stream. */
function groupOf(index: number, servers: number): string {
  return `group${index % Math.max(1, Math.floor(servers / REPLICAS_MAX))}`;
}

function configurationOf(own: Ports, all: readonly Ports[], directory: string, streams: Streams | null): string {
  const sync = streams?.syncsAlways ? ', sync_interval: always' : '';
  const { client, websocket, cluster } = own;
  const routes = all.filter((ports) => ports !== own).map((ports) => `nats://127.0.0.1:${ports.cluster}`);
  return [
    `server_name: n${client}`,
    `server_tags: [${groupOf(all.indexOf(own), all.length)}]`,
    'host: 127.0.0.1',
    `port: ${client}`,
    `websocket { host: 127.0.0.1, port: ${websocket}, no_tls: true }`,
    'max_connections: 65536',
    'write_deadline: "30s"',
    all.length > 1 ? `cluster { name: bench, host: 127.0.0.1, port: ${cluster}, routes: [${routes.join(', ')}] }` : '',
    streams ? `jetstream { store_dir: "${join(directory, `js${client}`)}", max_mem: 2G, max_file: 2G${sync} }` : '',
  ].join('\n');
}

async function start(count: number, directory: string, streams: Streams | null, shards = 1): Promise<StartedCluster> {
  const ports: Ports[] = [];
  for (let index = 0; index < count; index++)
    ports.push({ client: await freePort(), websocket: await freePort(), cluster: await freePort() });
  const nodes = await Promise.all(
    ports.map((own) => {
      const file = join(directory, `nats-${own.client}.conf`);
      writeFileSync(file, configurationOf(own, ports, directory, streams));
      return startServer(['nats-server', '-c', file], own.websocket);
    }),
  );
  await pauseForLinks(count);
  if (streams)
    await Promise.all(Array.from({ length: shards }, (_, index) => createStream(ports, index, shards, streams)));
  return {
    endpoints: ports.map((own) => ({ host: '127.0.0.1', port: own.websocket, publishPort: own.client })),
    nodes,
  };
}

/** If there are several streams, their leaders are spread evenly over the servers, which needs NATS 2.11. */
async function createStream(
  ports: readonly Ports[],
  index: number,
  count: number,
  { storage }: Streams,
): Promise<void> {
  const { name, prefix } = streamOf(index, count);
  const { client } = ports[index % ports.length]!;
  const config = {
    name,
    subjects: [`${prefix}.*`],
    storage,
    num_replicas: Math.min(ports.length, REPLICAS_MAX),
    placement: { tags: [groupOf(index, ports.length)] },
    retention: 'limits',
    max_bytes: Math.floor(1_500_000_000 / count),
    discard: 'old',
  };
  await requestUntil(client, '"state":{', { [`CREATE.${name}`]: config });
  if (count === 1 || ports.length === 1) return;
  const stepDown = { placement: { preferred: `n${client}` } };
  await requestUntil(client, `"leader":"n${client}"`, { [`LEADER.STEPDOWN.${name}`]: stepDown, [`INFO.${name}`]: {} });
}

/** Repeats requests to the stream API until an answer contains `wanted`, because nothing answers while a leader is elected. */
async function requestUntil(port: number, wanted: string, requests: Readonly<Record<string, object>>): Promise<void> {
  let received = '';
  const append = (text: unknown) => {
    received += text;
  };
  const socket = connect(port, '127.0.0.1').setEncoding('latin1').on('data', append).on('error', append);
  const inbox = `answers.${randomUUID()}`;
  socket.write(`CONNECT {"verbose":false,"headers":true,"no_responders":true}\r\nSUB ${inbox} 1\r\n`);
  for (let tries = 0; tries < REQUEST_TRIES_MAX && !received.includes(wanted); tries++) {
    for (const [subject, body] of Object.entries(requests)) {
      const text = JSON.stringify(body);
      socket.write(`PUB $JS.API.STREAM.${subject} ${inbox} ${text.length}\r\n${text}\r\n`);
      await pause(REQUEST_RETRY_MS);
    }
  }
  socket.destroy();
  if (!received.includes(wanted)) throw new Error(`JetStream did not answer with ${wanted}: ${received.slice(-300)}`);
}

function systemOf(
  streams: Streams | null,
  description: Omit<ComparedSystem, 'isClustered' | 'versions' | 'start'>,
): ComparedSystem {
  // `sync_interval` exists since 2.10, and Debian 12 has 2.9
  const pattern = streams?.syncsAlways ? /v(2\.[1-9]\d[\d.]+)/ : /v([\d.]+)/;
  const installCommand = 'go install github.com/nats-io/nats-server/v2@v2.14.7, and put it first in PATH';
  return {
    ...description,
    isClustered: true,
    versions: () => versionOf('nats-server', ['nats-server', '--version'], pattern, installCommand),
    start: (nodes, directory, { shards }) => start(nodes, directory, streams, shards),
  };
}

export const nats = systemOf(null, {
  name: 'nats',
  title: 'NATS core',
  guarantee: 'at most once',
  configuration:
    'nats-server, full-mesh cluster, readers over its WebSocket without TLS, publisher over TCP (up to 256 PUBs per write)',
  wire: 'nats',
});

export const jetstream = systemOf(
  { storage: 'memory' },
  {
    name: 'nats-js',
    title: 'NATS JetStream',
    guarantee: 'missed messages are replayed',
    configuration:
      'as NATS core, with a stream `u.*` in memory, replicas = nodes (3 at most); per reader an ephemeral ordered push consumer, 1 s heartbeat; PubAck per message',
    wire: 'jetstream',
  },
);

export const jetstreamOnDisk = systemOf(
  { storage: 'file' },
  {
    name: 'nats-js-disk',
    title: 'NATS JetStream, on disk',
    guarantee: 'missed messages are replayed, also when all nodes are killed',
    configuration: 'as NATS JetStream, with the stream in files (fsync every two minutes)',
    wire: 'jetstream',
    workloads: ['stored'],
  },
);

export const jetstreamSynced = systemOf(
  { storage: 'file', syncsAlways: true },
  {
    name: 'nats-js-fsync',
    title: 'NATS JetStream, sync_interval: always',
    guarantee: 'missed messages are replayed, also when all machines lose power',
    configuration: 'as NATS JetStream, with the stream in files, and sync_interval: always',
    wire: 'jetstream',
    workloads: ['stored'],
  },
);
