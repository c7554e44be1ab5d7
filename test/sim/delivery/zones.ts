/** Clusters in several zones: the loss of a zone as a fault, and the check that messages are in two zones before users learn of them. */
import type { HistoryEvent } from '../checkers/history.js';
import { endOf, type Fault } from '../world-faults.js';
import type { SeededRandom } from '../world-random.js';
import { FAULTS_START_MS } from './random-faults.js';
import type { DeliveryScenario, DeliveryViolation } from './types.js';

/** The zone of each node: even and uneven zones, and nodes without one. */
export const ZONE_LAYOUTS: readonly (readonly string[])[] = [
  ['a', 'a', 'b', 'b'],
  ['a', 'b', 'a', 'b'],
  ['a', 'a', 'b'],
  ['a', 'a', 'a', 'b'],
  ['a', 'a', 'b', 'b', 'c'],
  ['', '', '', 'a', 'a'],
];

/** After a restart or a partition, all nodes count on each other again within this time. */
const MEETING_MS = 3_000;
/** By this time the cluster has restored all copies after the first fault of `zoneFaults`. */
const RESTORED_AT = 9_000;
/** The lost zone of `zoneFaults` stays away until this time. */
export const ZONE_FAULTS_END_AT = 17_000;

export function hostsIn(zones: readonly string[], zone: string): number[] {
  return [...zones.keys()].filter((host) => zones[host] === zone);
}

/** All nodes of the zone end at once. Without a journal, all that they held is gone. */
export function loseZone(at: number, zones: readonly string[], zone: string, kind: 'kill' | 'silence'): Fault[] {
  return hostsIn(zones, zone).map((host) => ({ at, kind, host }));
}

/** One fault that moves slots or delays copies, and later the loss of a zone. */
export function zoneFaults(zones: readonly string[], random: SeededRandom): Fault[] {
  const at = FAULTS_START_MS + random.between(300, 1_000);
  const host = random.below(zones.length);
  const zone = hostsIn(zones, zones[host]!);
  const restart: Fault = { at: at + 3_000, kind: 'restart', host, keepsDisk: true };
  const first = random.pick<Fault[]>([
    [{ at, kind: 'kill', host }],
    [{ at, kind: 'kill', host }, restart],
    [{ at, kind: 'command', host, command: 'drain' }, restart],
    [{ at, kind: 'partition', groups: [zone, [...zones.keys()].filter((i) => !zone.includes(i))], forMs: 4_000 }],
    zone.map((slow) => ({ at, kind: 'delay', host: slow, addMs: 40, forMs: RESTORED_AT })),
  ]);
  // after the first of these, the node may have been the last of its zone, and the loss of another zone would leave no node
  const lost = first.length === 1 && zone.length === 1 ? zones[host]! : random.pick(zones);
  return [...first, ...loseZone(RESTORED_AT + random.between(0, 1_000), zones, lost, random.pick(['kill', 'silence']))];
}

/** Checks the rule `in-two-zones`. It knows from the scenario's faults, not from the nodes, when no other zone could be reached. */
export class ZoneChecker {
  readonly violations: DeliveryViolation[] = [];
  readonly #zones: readonly string[];
  readonly #scenario: DeliveryScenario;
  /** For each message, when it was first stored, and the zones that have stored it. */
  readonly #stored = new Map<string, { readonly at: number; readonly zones: Set<string> }>();

  constructor(zones: readonly string[], scenario: DeliveryScenario) {
    this.#zones = zones;
    this.#scenario = scenario;
  }

  onStored(host: number, { ch, p, n }: { ch: string; p: string; n: number }, now: number): void {
    const name = `${ch} ${p} ${n}`;
    const stored = this.#stored.get(name) ?? { at: now, zones: new Set<string>() };
    stored.zones.add(this.#zones[host]!);
    this.#stored.set(name, stored);
  }

  on(event: HistoryEvent): void {
    if (event.kind !== 'pub-ok' && event.kind !== 'callback') return;
    const name = `${event.ch} ${event.p} ${event.n}`;
    const stored = this.#stored.get(name);
    if (stored === undefined || stored.zones.size > 1 || this.#mayLackZone(stored.at, event.t)) return;
    const verb = event.kind === 'pub-ok' ? 'acknowledged' : 'delivered';
    const what = `${name} was ${verb} at ${event.t.toFixed(0)} ms, when only zone "${[...stored.zones]}" had it`;
    this.violations.push({ rule: 'in-two-zones', what });
  }

  /** Whether an owner may have reached no other zone at some time between `from` and `to`. */
  #mayLackZone(from: number, to: number): boolean {
    if (from < FAULTS_START_MS) return true;
    const { faults, faultsEndAt } = this.#scenario;
    const away = new Set<number>();
    for (const fault of faults.filter(({ at }) => at <= to)) {
      if (fault.kind === 'partition' && from < endOf(fault) + MEETING_MS) return true;
      if (fault.kind !== 'kill' && fault.kind !== 'silence' && fault.kind !== 'command') continue;
      const restart = faults.find((next) => next.kind === 'restart' && next.host === fault.host && next.at > fault.at);
      if (from < (restart?.at ?? faultsEndAt) + MEETING_MS) away.add(fault.host);
    }
    return new Set(this.#zones.filter((_, host) => !away.has(host))).size < 2;
  }
}
