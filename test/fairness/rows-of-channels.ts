/** The stores that hold channels and their keys. */
import type { ChannelsOptions } from '../../lib/core/log/options.js';
import { KnownIds } from '../../lib/core/runtime/memory/known-ids.js';
import { ANONYMOUS } from '../../lib/wire/entry/entry.js';
import { CrowdedCluster, MEMORY, type MessageFields } from './crowded-cluster.js';
import { lowered, type Served, type StoreRow, servedBy, times } from './row.js';

const LONG = 'x'.repeat(10_000);
const KEEPS_NOTHING = { pattern: 'brief*', messages: 0, bytes: 1e6, ageMs: 1e6 };

/** Each of the three has a message, and bob's and the app's are the oldest. Eve counts as served if nothing of hers was evicted. */
function afterFlood(flood: (cluster: CrowdedCluster) => void, options: Partial<ChannelsOptions> = {}): Served {
  const cluster = new CrowdedCluster(1, { rules: [KEEPS_NOTHING], ...options });
  for (const user of ['', 'bob']) cluster.send('first', { user, channel: `of:${user}` });
  flood(cluster);
  const [node] = cluster.nodes;
  const wasFull = node!.warnings.some((text) => text.includes('is full'));
  const isWithinLimit = node!.core.channels.store.bytes <= MEMORY;
  const hasMessage = (user: string): boolean => cluster.page(node!, 'start', `of:${user}`).entries.length === 1;
  return { eve: !(wasFull && isWithinLimit), bob: hasMessage('bob'), app: hasMessage('') };
}

function afterKeys(fieldsOf: (i: number) => MessageFields, cluster = new CrowdedCluster(), user = 'eve'): Served {
  cluster.fillKeys(user, fieldsOf);
  return { ...servedWithGroup(cluster), eve: cluster.setsKeys(user) };
}

function servedWithGroup(cluster: CrowdedCluster): Served {
  cluster.putGroup('order:*');
  return servedBy((user) => cluster.setsKeys(user));
}

const spread = (i: number): MessageFields => ({ channel: `room${i}` });

export const ROWS_OF_CHANNELS: readonly StoreRow[] = [
  ['history', () => afterFlood((cluster) => cluster.flood('eve', 300, (i) => ({ ...spread(i % 10), data: LONG })))],
  ['channels with one short message', () => afterFlood((cluster) => cluster.flood('eve', 4_000, spread))],
  ['empty channels', () => afterFlood((cluster) => cluster.flood('eve', 4_000, (i) => ({ channel: `brief${i}` })))],
  [
    'producers',
    () =>
      afterFlood((cluster) => {
        cluster.send(1, { channel: 'brief' });
        cluster.flood('eve', 13_000, (i) => ({ channel: 'brief', publisher: `publisher${i}`, seq: 1 }));
      }),
  ],
  [
    'edits',
    () =>
      afterFlood((cluster) => {
        cluster.flood('eve', 10, (i) => ({ ...spread(i), explicitId: 'edited' }));
        cluster.flood('eve', 300, (i) => ({ ...spread(i % 10), replaces: 'edited', data: LONG }));
      }),
  ],
  [
    'removals of keys that are still in their channels',
    () => afterFlood((cluster) => cluster.flood('eve', 3_000, (i) => ({ ...spread(i % 9), key: `k${i}`, data: null }))),
  ],
  [
    'old values of keys that have shrunk',
    () =>
      afterFlood(
        (cluster) => {
          for (let i = 0; i < 150; i++) {
            cluster.flood('eve', 2, (n) => ({ ...spread(i), ...(n === 0 && { key: 'k', data: LONG }) }));
            cluster.flood('eve', 1, () => ({ ...spread(i), key: 'k' }));
          }
        },
        { history: { messages: 1, bytes: 1e6, ageMs: 1e6 } },
      ),
  ],
  ['keys in one channel', () => afterKeys(() => ({}))],
  ['keys in many channels', () => afterKeys(spread)],
  ['keys of anonymous clients', () => afterKeys(spread, new CrowdedCluster(), ANONYMOUS)],
  ['bound keys', () => afterKeys(() => ({ while: 'connected' }))],
  [
    'keys that expire',
    () => afterKeys(spread, new CrowdedCluster(1, { keyLimits: [{ pattern: '*', keys: 1_000, keyAge: 1e6 }] })),
  ],
  ['keys at many owners', () => afterKeys(spread, new CrowdedCluster(5, { copies: 2 }))],
  [
    'keys of ten users',
    () => {
      const cluster = new CrowdedCluster();
      for (let n = 0; n < 9; n++) cluster.fillKeys(`eve${n}`, () => ({ channel: `of:eve${n}` }));
      return afterKeys(spread, cluster);
    },
  ],
  [
    'keys after takeovers, which leave more on each node than it would have accepted',
    () => {
      const cluster = new CrowdedCluster(5, { copies: 2 });
      cluster.fillKeys('eve', spread);
      for (const node of cluster.nodes.slice(2)) {
        cluster.kill(node);
        cluster.run(20_000);
      }
      return servedWithGroup(cluster);
    },
  ],
  [
    'keys whose copies all go to one node',
    () => {
      const cluster = new CrowdedCluster(4, { copies: 2 });
      const { id, placement, channels } = cluster.nodes[0]!.core;
      const isCopy = (channel: string): boolean => placement.table.holdersOf(placement.slotOf(channel))[1] === id;
      const names = times(100, (i) => `room${i}`).filter(isCopy);
      for (let i = 0; i < 60; i++) {
        cluster.send(LONG + LONG, { user: 'eve', key: `k${i}`, channel: names[i % names.length]! });
        cluster.run(300);
      }
      const served = servedWithGroup(cluster);
      return { ...served, eve: served.eve || channels.store.keys.reservedBytes > MEMORY / 2 };
    },
  ],
  [
    'keys after a restart',
    () => {
      const cluster = new CrowdedCluster(1, { history: { messages: 2, bytes: 1e6, ageMs: 1e6 } });
      cluster.fillKeys('eve');
      const records = cluster.backupOf(cluster.nodes[0]!);
      cluster.kill(cluster.nodes[0]!);
      cluster.add(records);
      return servedWithGroup(cluster);
    },
  ],
  [
    'tombstones of keys and of deleted messages',
    () => {
      const cluster = new CrowdedCluster(1, { history: { messages: 0, bytes: 1e6, ageMs: 1e6 } });
      cluster.send('an id', { channel: 'of:', kind: 'deletion' });
      cluster.send('pushes the deletion out', { channel: 'of:' });
      for (const user of ['bob', 'eve']) cluster.send(null, { user, channel: `of:${user}`, key: 'k' });
      cluster.flood('eve', 1_000, (i) => ({ key: `k${i}`, data: null }));
      return servedBy((user) => cluster.nodes[0]!.core.channels.store.keys.of(`of:${user}`) !== undefined);
    },
  ],
  [
    'ids of removed messages',
    (t) => {
      const max = lowered(t, 'removedIdsMax');
      const ids = new KnownIds();
      const hashes: Record<string, number> = { '': 1, bob: 2 };
      for (const [user, hash] of Object.entries(hashes)) ids.markRemoved(hash, { user, slot: 0 });
      const eve = { user: 'eve' };
      const hashOf = (i: number): number => i * 2_654_435_761;
      for (let i = 1; i <= 3 * max; i++) ids.markRemoved(hashOf(i), { ...eve, slot: 0 });
      return servedBy((user) => ids.has(hashes[user] ?? hashOf(max), 0));
    },
  ],
  [
    'the memory of which producers were forgotten',
    () => {
      const cluster = new CrowdedCluster();
      const firstTriedAt = cluster.now;
      cluster.run(10);
      cluster.flood('eve', 3_000, (i) => ({ ...spread(i), publisher: 'publisher', seq: 1 }));
      return servedBy((user) => cluster.send(1, { user, publisher: 'a-late-one', seq: 1, firstTriedAt }).ok);
    },
  ],
];
