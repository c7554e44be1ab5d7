/** Scripted partitions: clients on both sides, cuts in one direction, a node that reaches both sides, and crashes meanwhile. */
import type { Fault } from '../../world-faults.js';
import {
  acksBetween,
  acksOf,
  CLIENTS,
  gapsOf,
  longestSilence,
  ownerOrder,
  READERS,
  ROOM,
  type ScriptedScenario,
  START,
  setup,
  tablesAfter,
} from './standard.js';

const [OWNER, COPY, THIRD, FOURTH, LAST] = ownerOrder(ROOM) as [number, number, number, number, number];
const ALL = [0, 1, 2, 3, 4];
/** When the faults begin. */
const AT = START + 1_500;
const allExcept = (node: number): number[] => ALL.filter((host) => host !== node);
/** The host of client `i` in `CLIENTS`. */
const client = (i: number, nodes = 5): number => nodes + i;

const partition = (at: number, forMs: number, ...groups: number[][]): Fault => ({
  at,
  kind: 'partition',
  groups,
  forMs,
});
const cut = (at: number, forMs: number, from: number[], to: number[]): Fault => ({ at, kind: 'cut', from, to, forMs });

/** Nodes must not flap: all of them together may adopt at most this many tables in a run. */
const TABLES_MAX = 60;
const checkTables: NonNullable<ScriptedScenario['check']> = (_, history) => {
  const tables = tablesAfter(history, START);
  return tables <= TABLES_MAX ? undefined : `${tables} tables were adopted`;
};

/** The owner in a cluster of three nodes, and the other two. */
const OWNER_OF_3 = ownerOrder(ROOM, 3, 3)[0]!;
const OTHERS_OF_3 = [0, 1, 2].filter((host) => host !== OWNER_OF_3);
/** Longer than the small side of a partition waits before it declares the others failed, which is up to 18 s. */
const PARTITION_MS = 20_000;
/** The same for a single node that reaches no other: it waits longer. */
const ALONE_MS = 26_000;
/** The standard clients, but the first two both publish to `ROOM` only. */
const TWO_WRITERS = CLIENTS.map((plan, i) => (i < 2 ? { ...plan, writes: [ROOM] } : plan));

export const PARTITIONS: readonly ScriptedScenario[] = [
  {
    name: 'a partition with two and three nodes, and clients on both sides: both sides continue, and in the end all readers have all messages',
    scenario: setup('two-three', {
      clients: TWO_WRITERS,
      // the small side has a copy, so its new owner knows the publisher's earlier messages
      faults: [
        partition(
          AT,
          PARTITION_MS,
          [COPY, THIRD, client(1), client(4)],
          [OWNER, FOURTH, LAST, client(0), client(2), client(3)],
        ),
      ],
      faultsEndAt: AT + PARTITION_MS + 3_000,
    }),
    check: (_, history) => {
      const small = acksOf(history, 1, 5, AT + 8_000, AT + PARTITION_MS);
      const large = acksOf(history, 0, 5, AT + 8_000, AT + PARTITION_MS);
      return small > 3 && large > 3 ? undefined : `acknowledged on the small side ${small}, on the large side ${large}`;
    },
  },
  {
    name: 'one of three nodes is cut off: alone it acknowledges nothing',
    scenario: setup('one-two', {
      nodes: 3,
      faults: [
        partition(
          AT,
          PARTITION_MS,
          [OWNER_OF_3, client(0, 3), client(3, 3)],
          [...OTHERS_OF_3, client(1, 3), client(2, 3), client(4, 3)],
        ),
      ],
      faultsEndAt: AT + PARTITION_MS + 3_000,
    }),
    check: (_, history) => {
      const alone = acksOf(history, 0, 3, AT + 50, AT + PARTITION_MS);
      const pair = acksOf(history, 1, 3, AT + 3_500, AT + PARTITION_MS);
      if (alone > 0) return `the single node acknowledged ${alone} messages`;
      return pair > 3 ? undefined : `the other two acknowledged only ${pair} messages`;
    },
  },
  {
    name: 'one of three nodes is cut off for so long that it declares the others failed: it still acknowledges nothing',
    scenario: setup('alone', {
      nodes: 3,
      faults: [
        partition(
          AT,
          ALONE_MS,
          [OWNER_OF_3, client(0, 3), client(3, 3)],
          [...OTHERS_OF_3, client(1, 3), client(2, 3), client(4, 3)],
        ),
      ],
      faultsEndAt: AT + ALONE_MS + 2_000,
    }),
    check: (_, history) => {
      const alone = acksOf(history, 0, 3, AT + 50, AT + ALONE_MS);
      return alone === 0 ? undefined : `the single node acknowledged ${alone} messages`;
    },
  },
  {
    name: 'the owner can send to the other nodes but receives nothing from them',
    scenario: setup('deaf', { faults: [cut(AT, 6_000, allExcept(OWNER), [OWNER])], faultsEndAt: 12_000 }),
  },
  {
    name: 'the owner receives messages from the other nodes but cannot send to them',
    scenario: setup('mute', { faults: [cut(AT, 6_000, [OWNER], allExcept(OWNER))], faultsEndAt: 12_000 }),
  },
  {
    name: 'two halves of the cluster are only connected through one node',
    scenario: setup('bridge', {
      faults: [cut(AT, 6_000, [OWNER, FOURTH], [COPY, LAST]), cut(AT, 6_000, [COPY, LAST], [OWNER, FOURTH])],
      faultsEndAt: 12_000,
    }),
    check: checkTables,
  },
  {
    name: 'links are cut one after the other and repaired in another order',
    scenario: setup('swizzle', {
      faults: [
        cut(AT, 5_000, [OWNER], [COPY]),
        cut(AT + 400, 3_000, [COPY], [THIRD]),
        cut(AT + 800, 5_500, [THIRD], [OWNER]),
        cut(AT + 1_200, 1_500, [COPY], [OWNER]),
        cut(AT + 1_600, 4_000, [FOURTH], [OWNER]),
      ],
      faultsEndAt: 12_000,
    }),
    check: checkTables,
  },
  {
    name: 'the owner is cut off from the other nodes but not from its clients, and is killed during that time',
    scenario: setup('killed-alone', {
      copies: 2,
      faults: [partition(AT, 4_000, [OWNER], allExcept(OWNER)), { at: AT + 1_500, kind: 'kill', host: OWNER }],
      faultsEndAt: 10_000,
    }),
  },
  {
    name: 'the last two nodes in the order of owners are cut off with a publisher, and later their messages reach the owner',
    scenario: setup('last-two', {
      faults: [
        // The publisher is killed right after its start, before its first message. Otherwise the two nodes would wait for its
        // messages from before the partition.
        { at: 410, kind: 'kill', host: client(2) },
        partition(AT, PARTITION_MS, [FOURTH, LAST, client(2)], [OWNER, COPY, THIRD]),
        { at: AT + 100, kind: 'restart', host: client(2), keepsDisk: true },
      ],
      faultsEndAt: AT + PARTITION_MS + 3_000,
    }),
    check: (_, history) =>
      acksOf(history, 2, 5, AT + 3_500, AT + PARTITION_MS) > 3 ? undefined : 'the two nodes acknowledged too little',
  },
  {
    name: 'the owner is cut off from the other nodes in the middle of its drain',
    scenario: setup('cut-drain', {
      faults: [
        { at: AT, kind: 'command', host: OWNER, command: 'drain' },
        partition(AT + 30, 3_000, [OWNER], allExcept(OWNER)),
      ],
      faultsEndAt: 10_000,
    }),
    check: (_, history) =>
      acksBetween(history, AT + 5_000, AT + 7_000) > 5
        ? undefined
        : 'the channel had no owner two seconds after the partition',
  },
  {
    name: 'a reader is away until retention has removed its next message: it gets exactly one gap',
    scenario: setup('away', {
      messages: 25,
      faults: [{ at: AT, kind: 'command', host: client(4), command: 'away 5000' }],
      faultsEndAt: 9_000,
    }),
    check: (_, history) => {
      const gaps = gapsOf(history, READERS[1]!, 5, ROOM);
      return gaps === 1 ? undefined : `${gaps} gaps were reported`;
    },
  },
  {
    name: 'a reader is away while the history is deleted: it gets no gap',
    scenario: setup('away-deleted', {
      faults: [
        { at: AT, kind: 'command', host: client(4), command: 'away 3000' },
        { at: AT + 1_500, kind: 'command', host: OWNER, command: `delete ${ROOM}` },
      ],
      faultsEndAt: 9_000,
    }),
    check: (_, history) => {
      const gaps = gapsOf(history, READERS[1]!, 5, ROOM);
      return gaps === 0 ? undefined : `${gaps} gaps were reported`;
    },
  },
  {
    name: 'retention removes messages on both sides of a partition, and then they merge',
    scenario: setup('both-trim', {
      messages: 25,
      faults: [partition(AT, 6_000, [FOURTH, LAST, client(1), client(4)], [OWNER, COPY, THIRD, client(0), client(3)])],
      faultsEndAt: 12_000,
    }),
  },
  {
    name: 'publishers and readers change sides during a partition',
    scenario: setup('crossing', {
      // so that logs of the other side do not count as lost during the partition
      channels: { lostLogSearchMs: 30_000 },
      faults: [
        partition(AT, PARTITION_MS, [FOURTH, LAST], [OWNER, COPY, THIRD]),
        ...[0, 1, 2, 3, 4, 5].flatMap((i): Fault[] => [
          cut(AT + 3_200 + i * 150, 2_500, [client(i)], i % 2 === 0 ? [OWNER, COPY, THIRD] : [FOURTH, LAST]),
          ...ALL.map((host): Fault => ({ at: AT + 3_210 + i * 150, kind: 'break', a: host, b: client(i) })),
        ]),
      ],
      faultsEndAt: AT + PARTITION_MS + 3_000,
    }),
  },
  {
    name: 'two nodes cannot reach each other for a while, but all others reach both',
    scenario: setup('blind', {
      faults: [partition(AT, 8_000, [COPY], [FOURTH])],
      faultsEndAt: AT + PARTITION_MS + 3_000,
    }),
    check: checkTables,
  },
  {
    name: 'messages in flight on a broken link arrive when the next link between the same nodes is already open',
    scenario: setup('old-bytes', {
      faults: [
        ...Array.from({ length: 12 }, (_, i) => AT + i * 400).flatMap((at): Fault[] => [
          ...[COPY, THIRD].flatMap((host): Fault[] => [
            { at, kind: 'clog', from: OWNER, to: host, forMs: 250 },
            { at, kind: 'clog', from: host, to: OWNER, forMs: 250 },
          ]),
          { at: at + 120, kind: 'break', a: OWNER, b: COPY },
          { at: at + 180, kind: 'break', a: OWNER, b: THIRD },
        ]),
        // the next owner asks the other nodes for their entries while answers are delayed
        { at: AT + 2_500, kind: 'kill', host: OWNER },
      ],
    }),
  },
  {
    name: 'messages of every kind are duplicated',
    scenario: setup('twice', {
      faults: [
        { at: AT, kind: 'duplicate', share: 0.3, forMs: 6_000 },
        { at: AT + 2_500, kind: 'kill', host: OWNER },
      ],
    }),
  },
  {
    name: 'for thirty seconds one node ignores another live node, and so uses a different table',
    scenario: setup('overlooked', {
      faults: [
        { at: AT, kind: 'command', host: COPY, command: `overlook ${OWNER}` },
        // nodes only compute a new table when a member changes, so another node restarts
        { at: AT + 500, kind: 'restart', host: LAST, keepsDisk: true },
        { at: AT + 15_000, kind: 'restart', host: LAST, keepsDisk: true },
        { at: AT + 30_000, kind: 'command', host: COPY, command: 'overlook nobody' },
        { at: AT + 30_500, kind: 'restart', host: LAST, keepsDisk: true },
      ],
      faultsEndAt: AT + 33_000,
    }),
    check: (_, history) => {
      const silent = longestSilence(history, AT, AT + 30_000);
      return silent < 2_000 ? undefined : `nothing was acknowledged for ${silent.toFixed(0)} ms`;
    },
  },
];
