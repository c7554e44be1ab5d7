/**
 * Runs one delivery scenario with the real node core and client core. First there are faults. Then all faults end, and
 * nodes that are down start again. Once the cluster has had time to recover, its state and the recorded history are checked.
 */

import { TIMINGS } from '../../../lib/core/cluster/membership/options.js';
import { decodeFrame } from '../../../lib/wire/peer/peer-frame.js';
import { type CheckOptions, HistoryChecker } from '../checkers/checker.js';
import type { HistoryBody, HistoryEvent } from '../checkers/history.js';
import { checkState, type StateWrite } from '../checkers/state.js';
import type { HistoryCounts } from '../checkers/verdict.js';
import { LAN } from '../network-options.js';
import { World } from '../world.js';
import type { ProcessPorts, Program } from '../world-hosts.js';
import type { CallMessage } from './calls.js';
import { type ClientPlan, ClientProgram, type ClientWorld } from './client-program.js';
import { HistoryReads } from './history-reads.js';
import { KEYED_PREFIX, ownersView } from './key-users.js';
import { DeliveryNodeProgram, nameOf, type StreamMessage } from './node-program.js';
import { PollingProgram } from './polling-program.js';
import { checkRecovery } from './recovery.js';
import { CLIENTS_START_MS } from './scenario.js';
import { StreamProgram } from './stream-program.js';
import type { DeliveryScenario, DeliveryViolation } from './types.js';
import { VISITED_PREFIX, Visitors } from './visitors.js';
import { ZoneChecker } from './zones.js';

export interface DeliveryOutcome {
  readonly scenario: DeliveryScenario;
  readonly violations: readonly DeliveryViolation[];
  /** Hash of the trace. */
  readonly hash: string;
  readonly counts: HistoryCounts;
  /** How often each kind of fault took effect, and how often nodes logged each kind of event. */
  readonly eventCounts: ReadonlyMap<string, number>;
}

export interface DeliveryObserver {
  /** Receives each line of the trace. */
  readonly onTraceLine?: (line: string) => void;
  /** Receives each event of the history. */
  readonly onEvent?: (event: HistoryEvent) => void;
  /** Filled with the history. */
  readonly history?: HistoryEvent[];
}

/** Messages between nodes: number on the wire (wire/peer/replication.ts, wire/peer/routing.ts) → name for `Trigger.on`. */
const MESSAGE_NAMES = new Map([
  [20, 'push'],
  [21, 'confirm'],
  [22, 'offer'],
  [23, 'ask'],
  [24, 'inventory'],
  [57, 'forward'],
  [56, 'forwarded'],
]);
/** The same numbers, rarest message first. A frame has many messages and is named after the rarest one. */
const BY_RARITY = [24, 23, 22, 56, 57, 21, 20];

/** How long publishing continues after the last fault. */
const PUBLISHING_AFTER_FAULTS_MS = 1_000;
/** Nearly every cluster has recovered after this time. If not, the run is repeated with the scenario's `recoveryMs`. */
const USUAL_RECOVERY_MS = 5_000;
/** These violations may disappear if the cluster gets more time. */
const MAY_RECOVER: ReadonlySet<string> = new Set([
  'liveness',
  'stuck',
  'under-replicated',
  'lost',
  'disagreed',
  'unanswered',
  'unserved',
  'unlisted',
  'different-listings',
  'value-lost',
  'state-differs',
]);
/** After this time, the process of every leaving node has ended. */
const LEAVE_TIMEOUT_MS = 9_000;

export function runDelivery(scenario: DeliveryScenario, observer: DeliveryObserver = {}): DeliveryOutcome {
  // a short attempt comes first, but not with an observer of lines or events, which would see both attempts
  if (observer.onTraceLine === undefined && observer.onEvent === undefined && scenario.recoveryMs > USUAL_RECOVERY_MS) {
    const outcome = runOnce({ ...scenario, recoveryMs: USUAL_RECOVERY_MS }, observer);
    if (!outcome.violations.some(({ rule }) => MAY_RECOVER.has(rule))) return { ...outcome, scenario };
    if (observer.history !== undefined) observer.history.length = 0;
  }
  return runOnce(scenario, observer);
}

function runOnce(scenario: DeliveryScenario, observer: DeliveryObserver): DeliveryOutcome {
  const violations: DeliveryViolation[] = [];
  const eventCounts = new Map<string, number>();
  const { nodes, clients } = scenario;
  const checker = new HistoryChecker(checkOptionsOf(scenario));
  const zoneChecker = scenario.zones && new ZoneChecker(scenario.zones, scenario);
  const historyMax = scenario.channels.history.messages;
  const hosts = nodes + clients.length;
  let isPublishing = true;
  const stateWrites: StateWrite[] = [];
  const record = (body: HistoryBody): void => {
    const event: HistoryEvent = { t: world.now, ...(scenario.losesFrames ? withoutGapPosition(body) : body) };
    observer.onEvent?.(event);
    observer.history?.push(event);
    checker.on(event);
    zoneChecker?.on(event);
    if (body.kind === 'pub-ok') historyReads.onAcknowledged(body.ch);
  };
  const urls = Array.from({ length: nodes }, (_, i) => `http://10.0.0.${i}:7400`);
  const world: World = new World({
    seed: scenario.seed,
    hosts,
    network: {
      ...LAN,
      lossMode: 'break',
      // only frames to clients may be lost, because between nodes a lost frame breaks the encryption of the link
      ...(scenario.losesFrames ? { losesMessages: (from: number, to: number) => from < nodes && to >= nodes } : {}),
      killLosesSuffix: true,
      // to find the types, frames are decoded, which is slow and only useful for triggers
      typeOf: scenario.triggers.length > 0 ? typeOf : () => 'message',
    },
    faults: scenario.faults,
    triggers: scenario.triggers,
    ...(observer.onTraceLine === undefined ? {} : { onTraceLine: observer.onTraceLine }),
    program: (ports) => {
      if (ports.host < nodes) {
        return new DeliveryNodeProgram(
          {
            slots: scenario.slots,
            channels: scenario.channels,
            timing: TIMINGS.local,
            seeds: urls,
            zone: scenario.zones?.[ports.host] ?? '',
            sessionsPerSecond: 200,
            journal: scenario.journal ?? false,
            log: (host, topic, text) => {
              eventCounts.set(topic, (eventCounts.get(topic) ?? 0) + 1);
              if (topic === 'misbehaved') violations.push({ rule: topic, what: `node ${host}: ${text}` });
              record({ kind: 'node', node: `${host}`, event: topic, detail: text });
            },
            onStored: (entry) => {
              if (entry.channel.startsWith(VISITED_PREFIX) || entry.channel.startsWith(KEYED_PREFIX)) return;
              const [p, n] = nameOf(entry);
              zoneChecker?.onStored(ports.host, { ch: entry.channel, p, n }, world.now);
              record({ kind: 'stored', ch: entry.channel, p, n, at: `${entry.logId}.${entry.s.toString(36)}` });
            },
            onDelete: (ch) => {
              const askedAt = world.now;
              return (isDone) => record({ kind: 'deletion', ch, askedAt, isDone });
            },
            onRemoved: (host, { channel, lid, s, left = historyMax }) => {
              if (channel.startsWith(KEYED_PREFIX)) return;
              // this event justifies gaps, so it is only recorded in runs that expect gaps
              if (scenario.expectsGaps) record({ kind: 'evict', ch: channel, lid, s });
              // only owners report `left`
              if (left < historyMax)
                violations.push({
                  rule: 'removed-early',
                  what: `node ${host} kept only ${left} of ${historyMax} messages of ${channel}`,
                });
            },
          },
          ports,
        );
      }
      const plan = clients[ports.host - nodes]!;
      const clientWorld: ClientWorld = {
        // a `StreamProgram` begins with the first URL, so these readers begin at different nodes
        urls: [urls[ports.host % nodes]!, ...urls],
        publishDeadlineMs: 15_000,
        now: () => world.now,
        isPublishing: () => isPublishing,
        record,
        stateWrites,
      };
      return newClient(plan, clientWorld, ports);
    },
  });
  const historyReads = new HistoryReads(world, scenario, record);
  const { visitorsWriteUntil } = scenario;
  const visitors = visitorsWriteUntil === undefined ? null : new Visitors(world, scenario, visitorsWriteUntil);

  for (let i = 0; i < nodes; i++) world.at(i * 20, () => world.start(i));
  for (let i = nodes; i < hosts; i++) world.at(CLIENTS_START_MS + i, () => world.start(i));
  try {
    world.run(scenario.faultsEndAt);
    endFaults(world, nodes);
    record({ kind: 'calm' });
    world.run(world.now + PUBLISHING_AFTER_FAULTS_MS);
    isPublishing = false;
    world.run(world.now + scenario.recoveryMs - PUBLISHING_AFTER_FAULTS_MS);
    checkRecovery(world, scenario, violations);
    if (visitors !== null) eventCounts.set('arrival', visitors.judge(violations));
    if (stateWrites.length > 0) violations.push(...checkKeys(world, stateWrites));
    const unanswered = stateWrites.length > 0 ? 0 : historyReads.readAllChannels();
    if (unanswered > 0) violations.push({ rule: 'liveness', what: `${unanswered} queries for history have no answer` });
  } catch (error) {
    violations.push({ rule: 'crash', what: error instanceof Error ? (error.stack ?? error.message) : String(error) });
  }
  violations.push(...(zoneChecker?.violations ?? []));
  const verdict = checker.finish();
  for (const { kind, detail } of verdict.violations) {
    if (!scenario.losesFrames || !EXCUSED_IF_FRAMES_ARE_LOST.has(kind)) violations.push({ rule: kind, what: detail });
  }
  for (const [name, times] of world.faultCounts) eventCounts.set(name, times);
  const acknowledged = verdict.counts.acknowledged + stateWrites.filter(({ outcome }) => outcome === 'stored').length;
  return { scenario, violations, hash: world.trace.hash, counts: { ...verdict.counts, acknowledged }, eventCounts };
}

function checkKeys(world: World, writes: readonly StateWrite[]): DeliveryViolation[] {
  const programs = world.hosts.map((host) => host.process?.program);
  const cores = programs.filter((program) => program instanceof DeliveryNodeProgram).map(({ core }) => core);
  const clients = programs.filter((program) => program instanceof ClientProgram);
  return checkState(writes, ownersView(cores), new Map(clients.map(({ id, keys }) => [id, keys!.view])));
}

function checkOptionsOf({
  nodes,
  channels,
  expectsGaps,
  answerWithinMs = Number.POSITIVE_INFINITY,
}: DeliveryScenario): CheckOptions {
  const acceptsOneCopy = nodes < 3 && channels.whenShort !== 'refuse';
  // an empty `retention` allows gaps, but only `evict` events justify them
  return {
    requiredCopies: acceptsOneCopy ? 1 : channels.acks,
    answerWithinMs,
    ...(expectsGaps ? { retention: {} } : {}),
  };
}

function newClient(plan: ClientPlan, world: ClientWorld, ports: ProcessPorts): Program {
  if (plan.withoutLibrary === undefined) return new ClientProgram(plan, world, ports);
  return new (plan.withoutLibrary === 'stream' ? StreamProgram : PollingProgram)(plan, world, ports);
}

/**
 * Removes the position from a gap, so that for the checkers it covers everything published before. If a client cannot get a lost
 * frame after several attempts, it reports a gap at its current position, but does not know what is missing.
 */
function withoutGapPosition(body: HistoryBody): HistoryBody {
  if (body.kind !== 'gap') return body;
  const { position: _, ...rest } = body;
  return rest;
}

/** Ends all faults, and starts all nodes that are down. Those that are still leaving start once they have left. */
function endFaults(world: World, nodes: number): void {
  world.disableTriggers();
  world.conditions.endAll();
  const startMissing = (): void => {
    for (let i = 0; i < nodes; i++) if (world.hosts[i]!.process === undefined) world.start(i);
  };
  startMissing();
  for (let ms = 500; ms <= LEAVE_TIMEOUT_MS; ms += 500) world.at(world.now + ms, startMissing);
}

/**
 * Rules that do not apply to runs with `losesFrames`, because a client cannot notice the loss of the last frames of a connection.
 * No real transport loses single frames. These runs test that the client keeps the order even if frames are lost.
 */
const EXCUSED_IF_FRAMES_ARE_LOST: ReadonlySet<string> = new Set([
  'lost',
  'disagreed',
  'position-back',
  'unjustified-gap',
]);

/** The name that triggers use for a message to or from a client, or for a frame between nodes. */
function typeOf(message: unknown): string {
  if (!(message instanceof Uint8Array)) {
    const withClient = message as StreamMessage | CallMessage;
    if ('call' in withClient) return 'published' in withClient ? 'published' : 'call';
    return 'text' in withClient ? (/^\{"type":"([a-z]+)"/.exec(withClient.text)?.[1] ?? 'text') : 'close';
  }
  const numbers = new Set(decodeFrame(message).messages.map((encoded) => encoded[0] as number));
  const rarest = BY_RARITY.find((number) => numbers.has(number));
  return rarest === undefined ? 'gossip' : MESSAGE_NAMES.get(rarest)!;
}
