/** halod as its users start it, one process per node. `TortureCluster` itself causes no faults. */
import { createRequire } from 'node:module';
import { join, resolve } from 'node:path';
import { TortureCluster } from '../torture/harness/cluster.js';
import { LoopbackNetwork } from '../torture/harness/network.js';
import { HISTORY_MESSAGES } from './centrifugo.js';
import type { ComparedSystem } from './system.js';
import type { WireName } from './wires/registry.js';

const COMMON =
  'one Node.js process per node, readers over WebSocket (JSON) at the node that owns their channel, publisher over one WebSocket to node 0 (up to 256 messages per frame), each message acknowledged';

interface Variant {
  readonly name: string;
  readonly title: string;
  readonly guarantee: string;
  readonly configuration: string;
  readonly options?: readonly string[];
  readonly onDisk?: boolean;
  readonly wire?: WireName;
  /** The folder of another build of halod. @throws if there is none */
  readonly release?: () => string;
}

function systemOf({
  name,
  title,
  guarantee,
  configuration,
  options = [],
  onDisk,
  wire = 'halod',
  release,
}: Variant): ComparedSystem {
  return {
    name,
    title,
    guarantee,
    configuration: `${COMMON}; ${configuration}`,
    wire,
    isClustered: true,
    versions: () => ({
      halod: (createRequire(import.meta.url)(join(release?.() ?? 'halod', 'package.json')) as { version: string })
        .version,
    }),
    async start(nodes, _directory, extraOptions = []) {
      const network = new LoopbackNetwork();
      const cluster = new TortureCluster({ network, options: [...options, ...extraOptions], onDisk, isVerbose: false });
      await cluster.startAll(nodes, release?.());
      return {
        endpoints: cluster.live.map(({ process }) => ({ host: '127.0.0.1', port: process.port })),
        nodes: cluster.live.map(({ process }) => process),
      };
    },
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

export const halodOneCopy = systemOf({
  name: 'halod-1',
  title: 'halod, copies 1',
  guarantee: 'each message once, while its node lives',
  configuration: 'copies 1, acks 1',
  options: ['--copies', '1', '--acks', '1'],
});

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

export const halodEphemeral = systemOf({
  name: 'halod-ephemeral',
  title: 'halod, keep: false',
  guarantee: 'none; only connected readers get messages',
  configuration: 'copies 3, acks 2, messages published with "keep": false',
  wire: 'halod-ephemeral',
});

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
