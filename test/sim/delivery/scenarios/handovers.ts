/** Scripted handovers: owners lose their slots or leave while they hold entries that no other node has yet. */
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
const NODES = 4;
/** The hosts of `ROOM`'s owner and copy, and of the two nodes that replace them if they fail. */
const [FIRST, SECOND, THIRD, FOURTH] = ownerOrder(ROOM, NODES, 2) as [number, number, number, number];
const clientHost = (i: number): number => NODES + i;

/** When and for how long an owner is cut off. */
const CUT_OFF_AT = AT + 5_000;
const CUT_OFF_MS = 4_500;
const LEAVE_AT = AT + 13_500;

/** The hosts of owner and copy in a cluster of three nodes. */
const [OWNER_OF_3, COPY_OF_3] = ownerOrder(ROOM, 3, 2) as [number, number];

export const HANDOVERS: readonly ScriptedScenario[] = [
  {
    name: 'the owner cannot reach its copy and replicates to a third node, whose entries the copy gets when it becomes the owner',
    scenario: setup('hedged', {
      nodes: 3,
      copies: 2,
      clients: [writer('writer0', 40, 4), reader('reader0')],
      faults: [
        // the reader (host 4) is away, because it would make its node fetch the entries that it has seen
        { at: START + 800, kind: 'command', host: 4, command: `away ${AT + 5_000 - START - 800}` },
        ...breakLinks(AT, [OWNER_OF_3], [COPY_OF_3]),
        { at: AT, kind: 'partition', groups: [[OWNER_OF_3], [COPY_OF_3]], forMs: 3_000 },
        { at: AT + 1_100, kind: 'kill', host: OWNER_OF_3 },
      ],
      faultsEndAt: AT + 8_000,
    }),
    // counts only what arrived before the dead node restarts, because it then asks all others for their entries
    check: (_, history) => {
      const { acked, missing } = notReceived(history, AT, AT + 1_100, AT + 8_000);
      return acked > 20 && missing === 0 ? undefined : `${missing} of ${acked} messages not received`;
    },
  },
  {
    name: 'a cut-off owner learns that it was replaced, and dies before any other node has its new entries',
    scenario: setup('fenced', {
      nodes: NODES,
      copies: 2,
      // so that the owner neither replicates its new entries to another node nor gives up on them before it stops serving
      channels: { hedgeMs: 60_000, ackTimeoutMs: 14_000 },
      clients: [writer('writer0', 80, 4), reader('reader0'), reader('reader1')],
      faults: [
        // the second node becomes the owner, and is then cut off
        { at: AT, kind: 'kill', host: FIRST },
        ...breakLinks(CUT_OFF_AT, [SECOND, clientHost(0)], [FIRST, SECOND, THIRD, FOURTH]),
        {
          at: CUT_OFF_AT,
          kind: 'partition',
          groups: [
            [SECOND, clientHost(0)],
            [FIRST, THIRD, FOURTH, clientHost(1), clientHost(2)],
          ],
          forMs: CUT_OFF_MS,
        },
        { at: CUT_OFF_AT + 100, kind: 'restart', host: FIRST, keepsDisk: true },
        // after the partition, the owner only reaches a node that holds nothing of the channel
        { at: CUT_OFF_AT, kind: 'cut', from: [SECOND], to: [FIRST, THIRD], forMs: CUT_OFF_MS + 10_000 },
        { at: CUT_OFF_AT, kind: 'cut', from: [FIRST, THIRD], to: [SECOND], forMs: CUT_OFF_MS + 10_000 },
        { at: CUT_OFF_AT + CUT_OFF_MS + 8_000, kind: 'kill', host: SECOND },
      ],
      // pauses the first node that stops serving slots
      triggers: [{ on: 'fence', nth: 1, after: CUT_OFF_AT, do: 'stall', forMs: 15_000 }],
      faultsEndAt: CUT_OFF_AT + CUT_OFF_MS + 12_000,
    }),
    checkSituation: ({ eventCounts }) => (eventCounts.get('on-fence') ? undefined : 'no owner lost its slots'),
  },
  {
    name: 'a node leaves after one of its two successors has lost its entries in a restart, and the other one dies',
    scenario: setup('stale-leave', {
      nodes: NODES,
      copies: 2,
      channels: { extraCopyMs: 1_000 },
      clients: [writer('writer0', 40, 4), reader('reader0'), reader('reader1')],
      faults: [
        // this reader returns near the end and needs everything published since
        { at: START + 800, kind: 'command', host: clientHost(2), command: 'away 24000' },
        // the third node replaces the second one and confirms all entries, …
        { at: AT, kind: 'kill', host: SECOND },
        ...goAway(AT + 1_500, 200, clientHost(0), AT + 24_000),
        { at: AT + 3_000, kind: 'restart', host: SECOND, keepsDisk: true },
        // … and loses them in a restart, after the second one has taken its place back
        { at: AT + 8_000, kind: 'restart', host: THIRD, keepsDisk: true },
        ...breakLinks(LEAVE_AT - 500, [FIRST, SECOND], [THIRD]),
        { at: LEAVE_AT - 500, kind: 'partition', groups: [[FIRST, SECOND], [THIRD]], forMs: 6_000 },
        { at: LEAVE_AT, kind: 'command', host: FIRST, command: 'drain' },
        { at: LEAVE_AT + 3_000, kind: 'kill', host: SECOND },
      ],
      faultsEndAt: AT + 26_000,
    }),
  },
];
