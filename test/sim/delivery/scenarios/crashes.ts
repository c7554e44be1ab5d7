/** Scripted crashes and pauses: owners and copies are killed at the worst moments, restarted without their entries, or paused. */
import type { Fault } from '../../world-faults.js';
import type { ClientPlan } from '../client-program.js';
import {
  acksBetween,
  acksOf,
  CLIENTS,
  longestSilence,
  ownerOrder,
  ROOM,
  type ScriptedScenario,
  START,
  setup,
  tablesAfter,
} from './standard.js';

/** The hosts that hold `ROOM` in a cluster of five nodes with three copies, the owner first. */
const [OWNER, COPY, THIRD] = ownerOrder(ROOM) as [number, number, number];
/** The same for three nodes with two copies. The third node does not hold the channel. */
const [OWNER_OF_3, COPY_OF_3, OTHER_OF_3] = ownerOrder(ROOM, 3, 2) as [number, number, number];
/** When the faults begin. */
const AT = START + 1_500;
/** The host of the first client: hosts 0 to 4 are nodes. */
const CLIENT = 5;

const kill = (at: number, host: number): Fault => ({ at, kind: 'kill', host });
/** The node loses its entries: without a journal, its disk only keeps the generation. Also restarts a running node. */
const restart = (at: number, host: number): Fault => ({ at, kind: 'restart', host, keepsDisk: true });
const stall = (at: number, host: number, forMs: number): Fault => ({ at, kind: 'stall', host, forMs });

/** For faults after only a few requests: a restarted node soon uses the same request numbers again. */
const EARLY = 1_200;
const HTTP_CLIENT: ClientPlan = {
  user: '',
  reads: [],
  writes: [ROOM],
  everyMs: 30,
  window: 100,
  withoutLibrary: 'redirected',
};

const SUSPENDED_MS = 120_000;

/** Suspends a cluster of three, and perhaps its clients. The last node wakes `lateMs` after the others. */
function suspension(name: string, hosts: number, lateMs: number): ScriptedScenario {
  const wakesAt = AT + SUSPENDED_MS;
  const faults = Array.from({ length: hosts }, (_, host) => stall(AT, host, SUSPENDED_MS + (host === 2 ? lateMs : 0)));
  return {
    name,
    scenario: setup(`suspended-${hosts}-${lateMs}`, { nodes: 3, faults, faultsEndAt: wakesAt + 12_000 }),
    check: (_, history) => {
      const silent = longestSilence(history, wakesAt, wakesAt + 10_000);
      return silent < 3_000 ? undefined : `after waking, nothing was acknowledged for ${silent.toFixed(0)} ms`;
    },
  };
}

export const CRASHES: readonly ScriptedScenario[] = [
  {
    name: 'the owner is killed',
    scenario: setup('owner-killed', { faults: [kill(AT, OWNER)] }),
    check: ({ counts }, history) => {
      const silent = longestSilence(history, AT, AT + 5_000);
      if (silent >= 3_000) return `nothing was acknowledged for ${silent.toFixed(0)} ms`;
      return counts.unknown === 0 ? undefined : `${counts.unknown} publishes may or may not be stored`;
    },
  },
  {
    name: 'the owner is killed right after it has sent an acknowledgement',
    scenario: setup('killed-on-ack', { copies: 2, triggers: [{ on: 'published', nth: 20, after: START, do: 'kill' }] }),
  },
  {
    name: 'the owner is killed after an append, before any copy has confirmed',
    scenario: setup('killed-on-append', { copies: 2, triggers: [{ on: 'push', nth: 25, after: START, do: 'kill' }] }),
  },
  {
    name: 'the first copy is killed while messages are on their way to it',
    scenario: setup('copy-killed', { faults: [kill(AT, COPY)] }),
    check: (_, history) => {
      const silent = longestSilence(history, AT, AT + 3_000);
      return silent < 1_000 ? undefined : `acknowledgements stopped for ${silent.toFixed(0)} ms`;
    },
  },
  {
    name: 'a copy is restarted and so loses its entries, and the owner is killed five seconds later',
    scenario: setup('stale-copy', {
      nodes: 3,
      copies: 2,
      faults: [restart(AT, COPY_OF_3), kill(AT + 5_000, OWNER_OF_3)],
      faultsEndAt: 10_000,
    }),
  },
  {
    name: 'the same node is killed and restarted repeatedly',
    scenario: setup('same-node', {
      faults: [0, 1, 2, 3].flatMap((i) => [kill(AT + i * 4_500, OWNER), restart(AT + i * 4_500 + 300, OWNER)]),
      faultsEndAt: AT + 18_000,
    }),
  },
  {
    name: 'a node restarts before the publishes that it forwarded are answered, and numbers its new ones from 1 again',
    scenario: setup('numbers-reused', {
      nodes: 3,
      copies: 2,
      // so that publishes wait for the paused copy: other nodes get copies late, or only briefly
      channels: { hedgeMs: 5_000, extraCopyMs: 200, syncIntervalMs: 200 },
      clients: [
        HTTP_CLIENT,
        HTTP_CLIENT,
        HTTP_CLIENT,
        ...CLIENTS.slice(3),
        { ...HTTP_CLIENT, reads: [ROOM], writes: [] },
        { ...HTTP_CLIENT, reads: [ROOM], writes: [], withoutLibrary: 'relayed' },
      ],
      faults: [stall(EARLY, COPY_OF_3, 1_800), restart(EARLY + 150, OTHER_OF_3), restart(EARLY + 800, OTHER_OF_3)],
      faultsEndAt: 5_000,
    }),
    check: (_, history) => {
      const acks = acksBetween(history, EARLY + 1_800, EARLY + 2_300);
      return acks > 50 ? undefined : `only ${acks} publishes had waited for the paused copy`;
    },
  },
  {
    name: 'two of the three nodes that hold each message are killed together',
    scenario: setup('two-at-once', { acks: 3, faults: [kill(AT, OWNER), kill(AT, COPY)] }),
  },
  {
    name: 'the only two nodes that hold a channel are killed together: halod does not promise to survive that, and the checkers report the loss',
    scenario: setup('two-of-two', { nodes: 3, copies: 2, faults: [kill(AT, OWNER_OF_3), kill(AT, COPY_OF_3)] }),
    mustFail: ['lost', 'unjustified-gap'],
  },
  {
    name: 'the owner is paused for eight seconds and still believes that it is the owner',
    scenario: setup('owner-paused', { faults: [stall(AT, OWNER, 8_000)], faultsEndAt: 13_000 }),
    check: (_, history) =>
      acksBetween(history, AT + 3_500, AT + 7_500) > 10 ? undefined : 'no node took over while the owner was paused',
  },
  {
    name: 'the owner is repeatedly paused for 400 ms, which is too short to declare it failed',
    scenario: setup('short-pauses', {
      faults: [0, 1, 2, 3, 4, 5].map((i) => stall(AT + i * 1_000, OWNER, 400)),
      faultsEndAt: 10_000,
    }),
    check: (_, history) => {
      const tables = tablesAfter(history, AT);
      return tables === 0 ? undefined : `${tables} tables were adopted`;
    },
  },
  {
    name: 'a copy is paused for twelve seconds and continues',
    scenario: setup('copy-paused', { faults: [stall(AT, COPY, 12_000)], faultsEndAt: 16_000 }),
    check: (_, history) => {
      const silent = longestSilence(history, AT, AT + 12_000);
      return silent < 1_500 ? undefined : `acknowledgements stopped for ${silent.toFixed(0)} ms`;
    },
  },
  suspension('all nodes are suspended for two minutes, while their clients keep trying', 3, 0),
  suspension('all nodes and clients are suspended for two minutes', 3 + CLIENTS.length, 0),
  suspension('all nodes are suspended for two minutes, and one of them for five seconds more', 3, 5_000),
  {
    name: 'all nodes are drained and restarted one after the other',
    scenario: setup('rolling', {
      faults: [0, 1, 2, 3, 4].flatMap((host): Fault[] => [
        { at: AT + host * 4_000, kind: 'command', host, command: 'drain' },
        restart(AT + host * 4_000 + 2_500, host),
      ]),
      faultsEndAt: AT + 20_000,
    }),
    check: ({ counts }) => (counts.unknown === 0 ? undefined : `${counts.unknown} publishes may or may not be stored`),
  },
  {
    name: 'a publisher repeatedly loses its connection while it publishes',
    scenario: setup('acks-lost', {
      faults: Array.from({ length: 20 }, (_, i): Fault => ({ at: AT + i * 137, kind: 'break', a: i % 5, b: CLIENT })),
    }),
    check: (_, history) =>
      acksOf(history, 0, 5, AT, AT + 6_000) > 5 ? undefined : 'the publisher did not get through',
  },
  {
    name: 'a client is paused for longer than nodes remember its publisher session, and continues',
    scenario: setup('forgotten', {
      channels: { publisherTtlMs: 1_500 },
      faults: [{ at: AT, kind: 'stall', host: CLIENT, forMs: 6_000 }],
      faultsEndAt: 11_000,
    }),
  },
  {
    name: 'the wall clocks of two nodes jump by two hours and that of a third by minutes, and the owner is killed',
    scenario: setup('clocks', {
      faults: [
        { at: AT, kind: 'skew', host: OWNER, ms: 7_200_000 },
        { at: AT, kind: 'skew', host: COPY, ms: -7_200_000 },
        { at: AT + 1_000, kind: 'skew', host: THIRD, ms: 600_000 },
        { at: AT + 3_000, kind: 'skew', host: THIRD, ms: -600_000 },
        kill(AT + 2_000, OWNER),
      ],
    }),
  },
];
