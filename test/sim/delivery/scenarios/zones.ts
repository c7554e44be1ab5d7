/** Scripted faults of a cluster in two zones: one zone is lost, cut off or slow. */
import type { HistoryEvent } from '../../checkers/history.js';
import type { Fault } from '../../world-faults.js';
import type { ClientPlan } from '../client-program.js';
import { hostsIn, loseZone } from '../zones.js';
import { acksBetween, ownerOrder, ROOM, reader, type ScriptedScenario, START, setup, writer } from './standard.js';

const ZONES = ['a', 'a', 'b', 'b'];
/** With three copies, `ROOM` is on its owner, on `FAR_COPY` in the other zone, and on the owner's neighbour. */
const [OWNER, FAR_COPY] = ownerOrder(ROOM, ZONES.length, 3, ZONES) as [number, number];
const [OWN_ZONE, OTHER_ZONE] = [ZONES[OWNER]!, ZONES[FAR_COPY]!];
const [NEAR, FAR] = [hostsIn(ZONES, OWN_ZONE), hostsIn(ZONES, OTHER_ZONE)];
const AT = START + 1_500;
const END = AT + 7_000;

/** Writers with different homes, so that nodes of both zones forward publishes. */
const CLIENTS: readonly ClientPlan[] = [
  ...[0, 1, 2, 3, 4, 5].map((i) => writer(`writer${i}`, 100 + 7 * i, 4)),
  reader('reader0'),
  reader('reader1'),
];

function inZones(name: string, faults: readonly Fault[]): ScriptedScenario['scenario'] {
  return { ...setup(name, { nodes: ZONES.length, clients: CLIENTS, faults, faultsEndAt: END }), zones: ZONES };
}

/** Publishes are acknowledged in each second from `afterMs` after the fault until it ends. */
function goesOnAfter(afterMs: number) {
  return (_: unknown, history: readonly HistoryEvent[]): string | undefined => {
    for (let from = AT + afterMs; from + 1_000 <= END; from += 1_000)
      if (acksBetween(history, from, from + 1_000) === 0) return `nothing was acknowledged in the second after ${from}`;
    return undefined;
  };
}

export const ZONE_SCENARIOS: readonly ScriptedScenario[] = [
  {
    name: "the owner's zone is killed",
    scenario: inZones('own-zone-killed', loseZone(AT, ZONES, OWN_ZONE, 'kill')),
    check: goesOnAfter(1_000),
  },
  {
    name: 'the other zone falls silent',
    scenario: inZones('other-zone-silent', loseZone(AT, ZONES, OTHER_ZONE, 'silence')),
    check: goesOnAfter(3_000),
  },
  {
    name: 'the other zone is slow, and is waited for',
    scenario: inZones(
      'other-zone-slow',
      FAR.map((host) => ({ at: AT, kind: 'delay', host, addMs: 150, forMs: END - AT })),
    ),
    check: goesOnAfter(0),
  },
  {
    name: 'the copy in the other zone stalls, and its neighbour takes its place',
    scenario: inZones('far-copy-stalls', [{ at: AT, kind: 'stall', host: FAR_COPY, forMs: 4_000 }]),
    check: goesOnAfter(1_000),
  },
  {
    name: 'the zones are cut off from each other',
    scenario: inZones('zones-split', [{ at: AT, kind: 'partition', groups: [NEAR, FAR], forMs: END - AT }]),
    check: goesOnAfter(3_000),
  },
  {
    name: 'only the owner is cut off from the other zone, so no node is declared failed',
    scenario: inZones('owner-without-zone', [{ at: AT, kind: 'partition', groups: [[OWNER], FAR], forMs: END - AT }]),
    check: goesOnAfter(4_000),
  },
];
