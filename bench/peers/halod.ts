/** halod as its users start it, one process per node. */
import { createRequire } from 'node:module';
import { join, resolve } from 'node:path';
import { BUN } from '../harness/bun.js';
import { HISTORY_MESSAGES } from './centrifugo.js';
import { type HalodSetup, startEmbedded, startStandalone } from './halod-cluster.js';
import { type ComparedSystem, versionOf } from './system.js';
import type { WireName } from './wires/registry.js';

const COMMON =
  'one Node.js process per node, readers over WebSocket (JSON) at the node that owns their channel, publisher over one WebSocket to node 0 (up to 256 messages per frame), each message acknowledged';

interface Variant extends HalodSetup {
  readonly name: string;
  readonly title: string;
  readonly guarantee: string;
  readonly configuration: string;
  readonly wire?: WireName;
}

function systemOf({ name, title, guarantee, configuration, wire = 'halod', ...setup }: Variant): ComparedSystem {
  return {
    name,
    title,
    guarantee,
    configuration: `${COMMON}; ${configuration}`,
    wire,
    isClustered: true,
    versions: () => ({
      halod: (createRequire(import.meta.url)(join(setup.release?.() ?? 'halod', 'package.json')) as { version: string })
        .version,
    }),
    start: (nodes, directory, { options = [] }) =>
      startStandalone(nodes, directory, { ...setup, options: [...(setup.options ?? []), ...options] }),
  };
}

export const halod = systemOf({
  name: 'halod',
  title: 'halod',
  guarantee: 'each message once',
  configuration: 'copies 3, acks 2',
});

export const halodEarlier = systemOf({
  name: 'halod-earlier',
  title: 'halod, an earlier release',
  guarantee: 'each message once',
  configuration: 'copies 3, acks 2',
  release() {
    const folder = process.env['EARLIER_HALOD'];
    if (!folder) throw new Error('set EARLIER_HALOD to a folder in which an earlier release is built');
    return resolve(folder);
  },
});

export const halodProduction: ComparedSystem = {
  ...systemOf({
    name: 'halod-production',
    title: 'halod, production',
    guarantee: 'each message once, also when all nodes are killed',
    configuration:
      'copies 3, acks 2, --data, TLS for clients and between nodes, HS256 tokens, an API key, a cluster secret',
    onDisk: true,
    isSecure: true,
  }),
  workloads: ['unicast', 'latency', 'idle'],
};

export const halodEmbedded: ComparedSystem = {
  ...halod,
  name: 'halod-embedded',
  title: 'halod, embedded',
  configuration:
    'as halod, but each node is in an Express server, and relays to its readers instead of redirecting them',
  workloads: ['unicast', 'latency', 'idle'],
  start: startEmbedded,
};

export const halodBun: ComparedSystem = {
  ...systemOf({ ...halod, name: 'halod-bun', title: 'halod in Bun', runtime: BUN }),
  configuration: 'as halod, but each node runs in Bun',
  workloads: ['unicast', 'latency', 'idle'],
  versions: () => ({
    ...halod.versions(),
    ...versionOf('bun', [BUN, '--version'], /([\d.]+)/, 'test/surroundings/runtimes/install'),
  }),
};

export const halodOnDisk = systemOf({
  name: 'halod-disk',
  title: 'halod, history on disk',
  guarantee: 'each message once, also when all nodes are killed',
  configuration: 'copies 3, acks 2, --data (each message is written before its acknowledgement; fsync once a second)',
  onDisk: true,
});

export const halodSynced: ComparedSystem = {
  ...systemOf({
    name: 'halod-fsync',
    title: 'halod, --fsync always',
    guarantee: 'each message once, also when all machines lose power',
    configuration: 'copies 3, acks 2, --data, --fsync always',
    options: ['--fsync', 'always'],
    onDisk: true,
  }),
  workloads: ['stored'],
};

export const halodCentrifugo: ComparedSystem = {
  ...systemOf({
    name: 'halod-centrifugo',
    title: "halod, Centrifugo's protocol",
    guarantee: 'missed messages are replayed',
    configuration: '',
    options: ['--centrifugo', '--history', `${HISTORY_MESSAGES}`],
    wire: 'centrifugo-history',
  }),
  configuration:
    'one Node.js process per node, the readers and the publisher of "Centrifugo + Redis, history" unchanged; copies 3, acks 2, 5,000 messages kept per channel',
};
