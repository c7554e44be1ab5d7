/**
 * Building blocks for scripted scenarios: the standard clients, the owner of a channel, and counts from a run's history. Which
 * node owns a channel depends only on the host numbers, so a script knows it before the run.
 */

import { buildTable } from '../../../../lib/core/cluster/table/table.js';
import type { TableMember } from '../../../../lib/core/cluster/table/types.js';
import { CHANNELS_DEFAULTS, type ChannelsOptions } from '../../../../lib/core/log/options.js';
import type { HistoryEvent } from '../../checkers/history.js';
import { idOfNumber } from '../../membership/member-program.js';
import type { Fault, Trigger } from '../../world-faults.js';
import type { ClientPlan } from '../client-program.js';
import type { DeliveryOutcome } from '../run.js';
import type { DeliveryScenario } from '../types.js';

export interface ScriptedScenario {
  /** What happens, in one sentence. */
  readonly name: string;
  readonly scenario: DeliveryScenario;
  /** An additional check of the result. Returns what is wrong, or undefined. */
  readonly check?: (outcome: DeliveryOutcome, history: readonly HistoryEvent[]) => string | undefined;
  /** Checks that the intended situation occurred. Returns what is missing, or undefined. Not used for mutants. */
  readonly checkSituation?: (outcome: DeliveryOutcome, history: readonly HistoryEvent[]) => string | undefined;
  /** Set if more nodes fail than halod promises to survive. Then the checkers must report that one of these rules is broken. */
  readonly mustFail?: readonly string[];
  /** A rule that the scenario breaks by design, and why that is better than keeping it. */
  readonly excused?: { readonly rules: readonly string[]; readonly why: string };
}

export interface SetupOptions {
  readonly seed?: number;
  readonly nodes?: number;
  readonly copies?: number;
  readonly acks?: number;
  /** Messages kept for each channel. */
  readonly messages?: number;
  readonly channels?: Partial<ChannelsOptions>;
  readonly clients?: readonly ClientPlan[];
  readonly faults?: readonly Fault[];
  readonly triggers?: readonly Trigger[];
  readonly journal?: boolean;
  /** Gaps are expected. By default only if few messages are kept. */
  readonly expectsGaps?: boolean;
  /** Every publish must be answered within this time. */
  readonly answerWithinMs?: number;
  readonly faultsEndAt?: number;
}

const SLOTS = 16;
export const ROOM = 'room:1';
/** The simulated time by which all nodes and clients are connected. */
export const START = 1_500;

/** Indexes of the readers in `CLIENTS`. */
export const READERS = [3, 4, 5];

/** The standard clients; the last is anonymous. `everyMs` and `window` are for publishing, so readers ignore them. */
export const CLIENTS: readonly ClientPlan[] = [
  { user: 'writer0', reads: [], writes: [ROOM], everyMs: 80, window: 4 },
  { user: 'writer1', reads: [], writes: [ROOM, 'room:2'], everyMs: 120, window: 4 },
  { user: 'writer2', reads: [], writes: ['room:2', 'room:3'], everyMs: 150, window: 2 },
  { user: 'reader0', reads: [ROOM, 'room:2', 'room:3'], writes: [], everyMs: 1_000, window: 1 },
  { user: 'reader1', reads: [ROOM], writes: [], everyMs: 1_000, window: 1 },
  { user: '', reads: [ROOM, 'room:2'], writes: [], everyMs: 1_000, window: 1 },
];

/** Creates a scenario with defaults for everything that `options` leaves out. */
export function setup(name: string, options: SetupOptions): DeliveryScenario {
  const { nodes = 5, copies = 3, acks = 2, messages = 100_000, faultsEndAt = 8_000 } = options;
  return {
    seed: options.seed ?? 1,
    profile: name,
    nodes,
    slots: SLOTS,
    channels: {
      ...CHANNELS_DEFAULTS,
      copies,
      acks,
      whenShort: 'refuse',
      history: { messages, bytes: 1 << 24, ageMs: 3_600_000 },
      ...options.channels,
    },
    clients: options.clients ?? CLIENTS,
    faults: options.faults ?? [],
    triggers: options.triggers ?? [],
    faultsEndAt,
    recoveryMs: 25_000,
    expectsGaps: options.expectsGaps ?? messages < 1_000,
    ...(options.journal === undefined ? {} : { journal: options.journal }),
    ...(options.answerWithinMs === undefined ? {} : { answerWithinMs: options.answerWithinMs }),
  };
}

export const writer = (user: string, everyMs: number, window: number, channel = ROOM): ClientPlan => {
  return { user, reads: [], writes: [channel], everyMs, window };
};
export const reader = (user: string, channel = ROOM): ClientPlan => {
  return { user, reads: [channel], writes: [], everyMs: 1_000, window: 1 };
};

/**
 * Takes a client offline until `until`. A client ignores the command while a publish waits for an answer, so it is repeated
 * every 10 ms for `repeatMs`.
 */
export function goAway(from: number, repeatMs: number, host: number, until: number): Fault[] {
  return Array.from({ length: repeatMs / 10 }, (_, i): Fault => {
    const at = from + i * 10;
    return { at, kind: 'command', host, command: `away ${until - at}` };
  });
}

/** Breaks the links between each host of `some` and each of `others`. */
export function breakLinks(at: number, some: readonly number[], others: readonly number[]): Fault[] {
  return some.flatMap((a) => others.map((b): Fault => ({ at, kind: 'break', a, b })));
}

/** The hosts of all nodes in the order in which they would own the channel: owner, copies, then the rest. */
export function ownerOrder(channel: string, nodes = 5, copies = 3, zones: readonly string[] = []): number[] {
  const ids = Array.from({ length: nodes }, (_, host) => idOfNumber(host));
  const members: TableMember[] = ids.map((id, host) => ({ id, weight: 1, zone: zones[host] ?? '', live: true }));
  members.sort((a, b) => (a.id < b.id ? -1 : 1));
  const table = buildTable({ slots: SLOTS, copies, loadTolerance: 0 }, members);
  return table.orderOf(table.slotOf(channel)).map((id) => ids.indexOf(id));
}

/**
 * Number of messages of one client that were acknowledged between `from` and `to`. `client`: its index in the scenario's clients,
 * whose hosts follow those of the `nodes` nodes.
 */
export function acksOf(
  history: readonly HistoryEvent[],
  client: number,
  nodes: number,
  from: number,
  to: number,
): number {
  const prefix = `client-${nodes + client}.`;
  return history.filter((e) => e.kind === 'pub-ok' && e.p.startsWith(prefix) && e.t >= from && e.t <= to).length;
}

/** Number of messages of all clients that were acknowledged between `from` and `to`. */
export function acksBetween(history: readonly HistoryEvent[], from: number, to: number): number {
  return history.filter((e) => e.kind === 'pub-ok' && e.t >= from && e.t <= to).length;
}

/** The longest time between `from` and `to` in which no publish was acknowledged. */
export function longestSilence(history: readonly HistoryEvent[], from: number, to: number): number {
  let lastAckAt = from;
  let longest = 0;
  for (const e of history) {
    if (e.kind !== 'pub-ok' || e.t < from || e.t > to) continue;
    longest = Math.max(longest, e.t - lastAckAt);
    lastAckAt = e.t;
  }
  return Math.max(longest, to - lastAckAt);
}

/** How often nodes adopted a new table from `from` on, counted over all nodes. */
export function tablesAfter(history: readonly HistoryEvent[], from: number): number {
  return history.filter((e) => e.kind === 'node' && e.event === 'table' && e.t >= from).length;
}

/** Number of gaps that a client was notified of. Parameters as for `acksOf`. */
export function gapsOf(history: readonly HistoryEvent[], client: number, nodes: number, channel: string): number {
  const name = `client-${nodes + client}`;
  return history.filter((e) => e.kind === 'gap' && e.client === name && e.ch === channel).length;
}

/** Counts the publishes acknowledged between `from` and `to`, and those that no reader had received before `by`. */
export function notReceived(history: readonly HistoryEvent[], from: number, to: number, by: number) {
  const acked = history.filter((e) => e.kind === 'pub-ok' && e.t >= from && e.t < to);
  const missing = acked.filter((ok) => !history.some((e) => e.t < by && isCallbackOf(e, ok)));
  return { acked: acked.length, missing: missing.length };
}

function isCallbackOf(e: HistoryEvent, ok: HistoryEvent): boolean {
  return e.kind === 'callback' && ok.kind === 'pub-ok' && e.ch === ok.ch && e.p === ok.p && e.n === ok.n;
}
