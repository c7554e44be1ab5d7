/** Scripted scenarios about history: which messages it keeps, in which order, and how readers resume. */
import type { HistoryEvent } from '../../checkers/history.js';
import type { Fault } from '../../world-faults.js';
import type { ClientPlan } from '../client-program.js';
import { ownerOrder, ROOM, reader, type ScriptedScenario, START, setup, writer } from './standard.js';

/** When the faults begin. */
const AT = START + 1_500;
const TWO_HOURS_MS = 7_200_000;
/** Longer than the small side of a partition waits before it declares the others failed, which is up to 18 s. */
const PARTITION_MS = 20_000;
/** How long a node that restarts late is down. */
const LONG_DOWN_MS = 25_000;

const killAndRestart = (at: number, host: number, downMs: number): Fault[] => [
  { at, kind: 'kill', host },
  { at: at + downMs, kind: 'restart', host, keepsDisk: true },
];

const ROOMS = [ROOM, 'room:2', 'room:3', 'room:4'];
const ORDER = ownerOrder(ROOM);
/** Two sides of a partition: the owner, one copy and one client against all others. Hosts from 5 on are clients. */
const SIDES = [
  [ORDER[0]!, ORDER[1]!, 5],
  [...ORDER.slice(2), 6, 7, 8],
];
const ORDER_OF_3 = ownerOrder(ROOM, 3, 3);
/** All five nodes are killed. The first three in `ORDER`, which hold the channel, restart much later than the others. */
const HOLDERS_RETURN_LATE = ORDER.flatMap((host, i) => killAndRestart(AT, host, i < 3 ? LONG_DOWN_MS : 300));

/** Publishes over plain HTTP with ids, and soon retries if no node answers. */
const httpWriter = (everyMs: number): ClientPlan => {
  return { user: '', reads: [], writes: [ROOM], everyMs, window: 8, withoutLibrary: 'redirected' };
};
const streamReader: ClientPlan = { ...reader(''), withoutLibrary: 'stream' };

/** Subscriptions of `readerOfNewest` begin with this many of the newest messages. At `AT`, nodes hold more. */
const NEWEST_COUNT = 20;
const readerOfNewest = (user: string): ClientPlan => ({ ...reader(user), last: NEWEST_COUNT });

/** Whether the reader got fewer than `NEWEST_COUNT` of the messages published before its subscription was active. */
function lacksNewest({ client }: Extract<HistoryEvent, { kind: 'sub' }>, history: readonly HistoryEvent[]): boolean {
  const got = new Set(history.flatMap((e) => (e.kind === 'callback' && e.client === client ? [e.hash] : [])));
  const activeAt = history.find((e) => e.kind === 'subscribed' && e.client === client)?.t ?? 0;
  const older = history.filter((e) => e.kind === 'pub-invoke' && e.t < activeAt && got.has(e.hash));
  // remounts may follow so soon that a reader gets nothing
  return got.size > 0 && older.length < NEWEST_COUNT;
}

export const HISTORIES: readonly ScriptedScenario[] = [
  {
    name: 'a single node is killed twice while publishers continue: it keeps its newest messages',
    scenario: setup('alone-killed', {
      nodes: 1,
      messages: 30,
      journal: true,
      // `auto`: a cluster of one or two nodes needs fewer copies
      channels: { whenShort: 'auto' },
      clients: [httpWriter(100), reader('reader0')],
      faults: [...killAndRestart(AT, 0, 500), ...killAndRestart(AT + 2_000, 0, 500)],
      faultsEndAt: AT + 3_000,
    }),
  },
  {
    name: 'two of five nodes are cut off, restart, and then get new messages: after the partition the newest messages are kept',
    scenario: setup('small-side-restarted', {
      messages: 30,
      channels: { whenShort: 'auto' },
      clients: [writer('writer0', 300, 4), writer('writer1', 300, 4), reader('reader0')],
      faults: [
        {
          at: AT,
          kind: 'partition',
          groups: SIDES,
          forMs: PARTITION_MS,
        },
        { at: AT + 500, kind: 'restart', host: ORDER[0]!, keepsDisk: true },
        { at: AT + 1_000, kind: 'restart', host: ORDER[1]!, keepsDisk: true },
      ],
      faultsEndAt: AT + PARTITION_MS + 500,
    }),
  },
  {
    name: 'nodes are killed one after the other: messages with ids stay in the order in which they were published',
    scenario: setup('ids-after-kills', {
      nodes: 3,
      clients: [{ ...httpWriter(50), writes: ROOMS }, reader('reader0')],
      faults: [0, 1, 2, 0].flatMap((i, nth) => killAndRestart(AT + nth * 4_000, ORDER_OF_3[i]!, 1_000)),
      faultsEndAt: AT + 15_000,
    }),
  },
  {
    name: 'a reader unsubscribes and subscribes again in one turn, and continues reading',
    scenario: setup('remounted', {
      nodes: 3,
      clients: [writer('writer0', 100, 4), reader('reader0'), reader('reader1'), reader('reader2')],
      // the hosts of the readers
      faults: [4, 5, 6].map((host): Fault => ({ at: AT, kind: 'command', host, command: 'remount' })),
      faultsEndAt: AT + 1_000,
    }),
  },
  {
    name: 'all nodes restart, but those that hold the channel much later: the client library delivers each message once',
    scenario: setup('late-holders', {
      journal: true,
      // until the holders are back, no node knows the reader's position
      expectsGaps: true,
      // publishers that use more ids than the client library remembers
      clients: [...[0, 1, 2].map(() => ({ ...httpWriter(5), untilMs: AT - 500 })), reader('reader0')],
      faults: HOLDERS_RETURN_LATE,
      faultsEndAt: AT + LONG_DOWN_MS + 2_000,
    }),
  },
  {
    name: 'all nodes restart, but those that hold the channel much later: a reader that only remembers its position gets no message twice',
    scenario: setup('late-holders-position', {
      journal: true,
      // until the holders are back, no node knows the reader's position
      expectsGaps: true,
      clients: [{ ...httpWriter(100), untilMs: AT }, streamReader],
      faults: HOLDERS_RETURN_LATE,
      faultsEndAt: AT + LONG_DOWN_MS + 2_000,
    }),
  },
  {
    name: 'readers repeatedly subscribe again with the newest messages while an owner is killed: they miss no later message',
    scenario: setup('newest-first', {
      nodes: 3,
      clients: [
        writer('writer0', 20, 8),
        writer('writer1', 30, 8),
        readerOfNewest(''),
        readerOfNewest('reader1'),
        readerOfNewest('reader2'),
      ],
      faults: [
        ...killAndRestart(AT, ORDER_OF_3[0]!, 2_000),
        ...[0, 1, 2, 3, 4, 5, 6, 7].flatMap((i) =>
          // the hosts of the readers
          [5, 6, 7].map((host): Fault => ({ at: AT + i * 333, kind: 'command', host, command: 'remount' })),
        ),
      ],
      faultsEndAt: AT + 5_000,
    }),
    check: (_, history) => {
      const lacking = history.filter((e) => e.kind === 'sub' && e.t >= AT && lacksNewest(e, history));
      return lacking.length === 0 ? undefined : `${lacking.length} readers did not begin with the newest messages`;
    },
  },
  {
    name: 'history is deleted on one side of a partition, then the owner loses its disk: no deleted message comes back',
    scenario: setup('deleted', {
      journal: true,
      channels: { whenShort: 'auto' },
      clients: [writer('writer0', 100, 4), writer('writer1', 100, 4), reader('reader0'), reader('reader1')],
      faults: [
        { at: AT, kind: 'partition', groups: SIDES, forMs: PARTITION_MS + 4_000 },
        { at: AT + PARTITION_MS + 2_000, kind: 'command', host: ORDER[0]!, command: `delete ${ROOM}` },
        { at: AT + PARTITION_MS + 12_000, kind: 'kill', host: ORDER[0]! },
        { at: AT + PARTITION_MS + 16_000, kind: 'restart', host: ORDER[0]!, keepsDisk: false },
      ],
      faultsEndAt: AT + PARTITION_MS + 23_000,
    }),
    checkSituation: (_, history) => {
      const done = history.filter((e) => e.kind === 'deletion' && e.isDone).length;
      return done === 1 ? undefined : 'the deletion was not answered';
    },
  },
  {
    name: 'without faults, history has every message as soon as it is acknowledged',
    scenario: setup('no-fault', { nodes: 3, faultsEndAt: 5_000 }),
  },
  {
    name: 'after all three nodes were killed, the first one to restart acknowledges nothing alone',
    scenario: setup('first-back', {
      nodes: 3,
      journal: true,
      channels: { whenShort: 'auto' },
      clients: [httpWriter(100), reader('reader0')],
      faults: [0, 1, 2].flatMap((host) => killAndRestart(AT, host, host === 0 ? 300 : 6_000)),
      faultsEndAt: AT + 8_000,
    }),
  },
  {
    name: 'two nodes cannot reach each other, but the third reaches both: publishes are answered in time',
    scenario: setup('one-link', {
      nodes: 3,
      clients: [0, 1, 2].map((i) => writer(`writer${i}`, 100, 8)).concat(reader('reader0')),
      faults: [{ at: AT, kind: 'partition', groups: [[ORDER_OF_3[0]!], [ORDER_OF_3[1]!]], forMs: 10_000 }],
      answerWithinMs: 5_000,
      faultsEndAt: AT + 11_000,
    }),
  },
  {
    name: 'the owner is restarted with its wall clock two hours ahead: nothing is lost',
    scenario: setup('date-ahead', {
      nodes: 3,
      journal: true,
      faults: [
        { at: AT, kind: 'skew', host: ORDER_OF_3[0]!, ms: TWO_HOURS_MS },
        { at: AT + 10, kind: 'restart', host: ORDER_OF_3[0]!, keepsDisk: true },
      ],
      faultsEndAt: AT + 5_000,
    }),
  },
];
