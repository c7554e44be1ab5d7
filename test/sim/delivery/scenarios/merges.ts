/** Scripted merges after a partition: the logs of both sides are combined in one order, and some messages are in both. */
import type { HistoryEvent } from '../../checkers/history.js';
import type { Fault } from '../../world-faults.js';
import {
  breakLinks,
  goAway,
  notReceived,
  ownerOrder,
  ROOM,
  reader,
  type ScriptedScenario,
  START,
  setup,
  writer,
} from './standard.js';

/** When the faults begin. */
const AT = START + 1_500;
/** The nodes of all scenarios but the first, which has five. */
const ALL = [0, 1, 2, 3, 4, 5, 6];

const partition = (at: number, forMs: number, ...groups: number[][]): Fault => ({
  at,
  kind: 'partition',
  groups,
  forMs,
});
const cut = (at: number, forMs: number, from: number[], to: number[]): Fault => ({ at, kind: 'cut', from, to, forMs });

/**
 * A channel that host 4 owns once the first two nodes in its order of owners are dead, and still after the partition. So host 4
 * does not ask returning nodes for their entries, as a new owner would.
 */
const FORWARD_ROOM = Array.from({ length: 100 }, (_, i) => `room:${i}`).find(
  (name) => ownerOrder(name, 5, 2)[2] === 4,
)!;
const [FIRST_OWNER, SECOND_OWNER, THIRD_OWNER, ...REST] = ownerOrder(FORWARD_ROOM, 5, 2) as [
  number,
  number,
  number,
  number,
  number,
];
const FORWARD_AT = AT + 12_000;
/** Long enough for the other side to declare the owner failed, which takes up to 18 s. */
const FORWARD_PARTITION_MS = 20_000;

/** The nodes in `ALL`, in the order in which they would own `ROOM`. The first one dies, and the others form sides A and B. */
const [DEAD, A_OWNER, A_COPY, B_OWNER, B_COPY, A_THIRD, B_THIRD] = ownerOrder(ROOM, 7, 2) as [
  number,
  number,
  number,
  number,
  number,
  number,
  number,
];
const SIDE_A = [A_OWNER, A_COPY, A_THIRD];
const SIDE_B = [B_OWNER, B_COPY, B_THIRD];
/** The host of client `i` in a cluster of seven nodes. */
const client = (i: number): number => 7 + i;
const PARTITION_AT = AT + 5_000;
/** By now both sides have an owner. For `WAITING_MS`, neither owner can reach its copy, so no publish is acknowledged. */
const WAITING_AT = PARTITION_AT + 19_000;
const WAITING_MS = 5_000;
/** When both publishers change sides. */
const CROSS_AT = WAITING_AT + WAITING_MS;
/** How long the partition continues after that: enough for owners to tell their copies which entries retention removed. */
const CROSSED_PARTITION_MS = 16_000;
/** After this time, a publisher that changed sides has sent all waiting messages again. */
const RESEND_MAX_MS = 5_000;

/** So that owners neither give up waiting entries, nor replicate them to a third node, nor report the other log as lost. */
const CROSSING = { hedgeMs: 60_000, ackTimeoutMs: 14_000, lostLogSearchMs: 60_000 };

/**
 * A partition with one publisher on each side. They publish while neither owner can reach its copy, so they get no answers. Then
 * they change sides and send everything again. So the logs of both sides have the same messages, in different orders.
 */
function crossing(): Fault[] {
  const [writer0, writer1, reader0, reader1] = [client(0), client(1), client(2), client(3)];
  const pairs = [
    [A_OWNER, A_COPY],
    [B_OWNER, B_COPY],
  ] as const;
  return [
    { at: AT, kind: 'kill', host: DEAD },
    ...[writer0, writer1].flatMap((host) => goAway(PARTITION_AT - 500, 400, host, WAITING_AT + 50)),
    ...breakLinks(PARTITION_AT, [reader0, reader1], ALL),
    partition(PARTITION_AT, CROSS_AT - PARTITION_AT, [...SIDE_A, writer0, reader0], [...SIDE_B, writer1, reader1]),
    ...pairs.flatMap(([a, b]) => [cut(WAITING_AT, WAITING_MS, [a], [b]), cut(WAITING_AT, WAITING_MS, [b], [a])]),
    ...breakLinks(CROSS_AT, [writer0, writer1], ALL),
    partition(CROSS_AT, CROSSED_PARTITION_MS, [...SIDE_A, writer1, reader0], [...SIDE_B, writer0, reader1]),
  ];
}

const CLIENTS = [
  writer('writer0', 40, 8),
  writer('writer1', 40, 8),
  reader('reader0'),
  reader('reader1'),
  reader('reader2'),
];

export const MERGES: readonly ScriptedScenario[] = [
  {
    name: 'messages acknowledged on the other side of a partition reach an owner that does not ask for them',
    scenario: setup('forward', {
      copies: 2,
      // their hosts are 5 and 6
      clients: [writer('writer0', 80, 4, FORWARD_ROOM), reader('reader0', FORWARD_ROOM)],
      faults: [
        { at: AT, kind: 'kill', host: FIRST_OWNER },
        { at: AT + 6_000, kind: 'kill', host: SECOND_OWNER },
        // the publisher is away, so that nothing is in flight when the partition begins, and neither owner learns of the other
        ...goAway(FORWARD_AT - 500, 400, 5, FORWARD_AT + 1_000),
        ...breakLinks(FORWARD_AT, [5, 6], [0, 1, 2, 3, 4]),
        partition(FORWARD_AT, FORWARD_PARTITION_MS, [THIRD_OWNER, 6], [...REST, 5]),
      ],
      faultsEndAt: FORWARD_AT + FORWARD_PARTITION_MS + 5_000,
    }),
    // counts only what arrived before the dead nodes restart, because restarted nodes ask all others for their entries
    check: (_, history) => {
      const until = FORWARD_AT + FORWARD_PARTITION_MS + 5_000;
      const { acked, missing } = notReceived(history, FORWARD_AT + 2_000, FORWARD_AT + FORWARD_PARTITION_MS, until);
      return acked > 10 && missing === 0 ? undefined : `the owner's reader lacks ${missing} of ${acked} messages`;
    },
  },
  {
    name: 'two owners store the same messages during a partition, and meanwhile a reader moves from one side to the other',
    scenario: setup('two-logs', {
      nodes: 7,
      copies: 2,
      channels: CROSSING,
      clients: CLIENTS,
      faults: [
        ...crossing(),
        // the third reader reads first on side A, then on side B
        ...breakLinks(PARTITION_AT, [client(4)], ALL),
        cut(PARTITION_AT, CROSS_AT + RESEND_MAX_MS - PARTITION_AT, [client(4)], SIDE_B),
        ...breakLinks(CROSS_AT + RESEND_MAX_MS, [client(4)], ALL),
        cut(CROSS_AT + RESEND_MAX_MS, CROSSED_PARTITION_MS - RESEND_MAX_MS, [client(4)], SIDE_A),
      ],
      faultsEndAt: CROSS_AT + CROSSED_PARTITION_MS + 2_000,
    }),
    checkSituation: (_, history) => {
      const count = countInTwoLogs(history);
      return count > 5 ? undefined : `only ${count} messages were in two logs`;
    },
  },
  {
    name: 'a node moves to the other side of a partition, where another owner stored the same messages: its reader, which only remembers a position, gets none twice',
    scenario: setup('node-changes-side', {
      nodes: 7,
      copies: 2,
      channels: CROSSING,
      // a `stream` reader first connects to the node with its own index, here the one that changes sides
      clients: ALL.map((i) =>
        i === B_THIRD ? { ...reader(''), withoutLibrary: 'stream' } : (CLIENTS[i] ?? reader(`${i}`)),
      ),
      faults: crossingWithMovedNode(),
      faultsEndAt: CROSS_AT + CROSSED_PARTITION_MS + 2_000,
    }),
    checkSituation: (_, history) => {
      const count = countInTwoLogs(history);
      return count > 5 ? undefined : `only ${count} messages were in two logs`;
    },
  },
  {
    name: 'two logs have the same messages in different orders, and retention removed the beginning of each: readers get a gap, then the rest in the same order',
    scenario: setup('trimmed-logs', {
      // with some seeds, the order in which the nodes meet hides the mutant that this scenario is for
      seed: 4,
      nodes: 7,
      copies: 2,
      channels: CROSSING,
      messages: 12,
      clients: CLIENTS,
      faults: [
        ...crossing(),
        // the publishers leave once they have all answers
        ...goAway(CROSS_AT + 50, 8_000, client(0), CROSS_AT + 27_000),
        ...goAway(CROSS_AT + 50, 8_000, client(1), CROSS_AT + 27_000),
        // this reader returns after the merge
        { at: PARTITION_AT - 1_000, kind: 'command', host: client(4), command: 'away 53000' },
        // the dead node returns as the owner: it takes over what is left of both logs, and has seen neither before
        { at: CROSS_AT + CROSSED_PARTITION_MS + 2_000, kind: 'restart', host: DEAD, keepsDisk: true },
      ],
      faultsEndAt: CROSS_AT + CROSSED_PARTITION_MS + 8_000,
    }),
    check: ({ counts }) =>
      counts.gaps > CLIENTS.length ? `${counts.gaps} gaps, more than there are clients` : undefined,
    checkSituation: ({ counts }) => (counts.gaps > 0 ? undefined : 'no reader got a gap'),
    excused: {
      rules: ['unlisted', 'removed-early'],
      why: 'what retention removed on one side is removed on the other too, or readers would get it twice, or after its deletion',
    },
  },
];

/** The faults of `crossing`, but a node moves from side B to side A once both sides have stored everything. */
function crossingWithMovedNode(): Fault[] {
  const movedAt = CROSS_AT + RESEND_MAX_MS;
  const [newSideA, newSideB] = [[...SIDE_A, B_THIRD], SIDE_B.filter((host) => host !== B_THIRD)];
  return [
    // all but the last partition, which two others replace
    ...crossing().slice(0, -1),
    partition(CROSS_AT, RESEND_MAX_MS, [...SIDE_A, client(1)], [...SIDE_B, client(0)]),
    partition(movedAt, CROSSED_PARTITION_MS - RESEND_MAX_MS, [...newSideA, client(1)], [...newSideB, client(0)]),
  ];
}

/** Number of messages that readers got from more than one log. */
function countInTwoLogs(history: readonly HistoryEvent[]): number {
  const logs = new Map<string, Set<string>>();
  for (const e of history) {
    if (e.kind !== 'callback' || e.at === undefined) continue;
    const key = `${e.p} ${e.n}`;
    logs.set(key, (logs.get(key) ?? new Set()).add(e.at.slice(0, e.at.indexOf('.'))));
  }
  return [...logs.values()].filter((ids) => ids.size > 1).length;
}
