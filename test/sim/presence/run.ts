/**
 * Tests presence with the real node core and client core during crashes, partitions and handovers. At the end each client, and
 * the app, must see exactly the connected users. If no client leaves the room during a run, no client may be notified that one left.
 */

import { TIMINGS } from '../../../lib/core/cluster/membership/options.js';
import { CHANNELS_DEFAULTS } from '../../../lib/core/log/options.js';
import { type ClientPlan, ClientProgram, type ClientWorld } from '../delivery/client-program.js';
import { DeliveryNodeProgram } from '../delivery/node-program.js';
import { LAN } from '../network-options.js';
import { World } from '../world.js';
import { SeededRandom } from '../world-random.js';
import { SimulatedApp } from './app.js';
import { callNode } from './call-node.js';
import { Newcomers } from './newcomers.js';
import { OnlinePicture } from './online-picture.js';
import { type PresenceScenario, ROOM } from './scenario.js';

/**
 * `crash`: an error was thrown, or a node sent an invalid frame. `flicker`: clients were notified that a user joined or left,
 * although none did. `wrong events`: an app that only applies events ends with a wrong picture. `wrong picture`: so does one that
 * applies snapshots too. `wrong answer`: a newcomer was not told of a user who was there.
 */
export interface PresenceViolation {
  readonly rule:
    | 'crash'
    | 'wrong list'
    | 'wrong state'
    | 'wrong count'
    | 'wrong events'
    | 'wrong picture'
    | 'wrong answer'
    | 'flicker'
    | 'not connected';
  readonly what: string;
}

export interface PresenceOutcome {
  readonly violations: readonly PresenceViolation[];
  readonly hash: string;
  /** How many joins, leaves and new states of users were reported to clients. Each client that gets a report counts. */
  readonly reportedChanges: number;
  /** How many newcomers got an answer or a first list. */
  readonly checkedAnswers: number;
}

const APP_RANDOM_STREAM = 8;
/** When the first client starts. */
const CLIENTS_START_MS = 400;
/** This long after the faults end, all clients that were away have returned. */
const CLIENTS_BACK_MS = 8_000;
/** From this time on, all clients are connected and see each other. */
const ALL_CONNECTED_AT_MS = 6_000;

export function runPresence(scenario: PresenceScenario, onTraceLine?: (line: string) => void): PresenceOutcome {
  const { seed, nodes, clients, faults, finalCommands, faultsEndAt, recoveryMs, clientsMayLeave } = scenario;
  const violations: PresenceViolation[] = [];
  const urls = Array.from({ length: nodes }, (_, i) => `http://10.0.0.${i}:7400`);
  let reportedChanges = 0;
  /** True from `ALL_CONNECTED_AT_MS` until the faults end. Then no user may join or leave, unless the scenario allows it. */
  let isStable = false;
  const clientWorld = (firstUrl: string): ClientWorld => ({
    urls: [firstUrl, ...urls],
    publishDeadlineMs: 15_000,
    now: () => world.now,
    isPublishing: () => false,
    record: () => undefined,
    onMembersChange: (client, _, { joined, updated, left }) => {
      reportedChanges += joined.length + updated.length + left.length;
      if (!isStable || clientsMayLeave) return;
      for (const { user } of [...joined, ...left]) {
        violations.push({
          rule: 'flicker',
          what: `${(world.now / 1_000).toFixed(3)}s ${client}: ${user} joined or left`,
        });
      }
    },
  });
  const commands = finalCommands.map(([client, command], i) => {
    return { at: faultsEndAt + CLIENTS_BACK_MS + i * 100, kind: 'command' as const, host: nodes + client, command };
  });
  const world: World = new World({
    seed,
    hosts: nodes + clients.length,
    network: { ...LAN, lossMode: 'break', killLosesSuffix: true, typeOf: () => 'message' },
    faults: [...faults, ...commands],
    ...(onTraceLine === undefined ? {} : { onTraceLine }),
    program: (ports) => {
      if (ports.host >= nodes) {
        const plan: ClientPlan = {
          ...clients[ports.host - nodes]!,
          writes: [],
          // these two have no effect on a client that writes nothing
          everyMs: 1_000,
          window: 1,
        };
        return new ClientProgram(plan, clientWorld(urls[ports.host % nodes]!), ports);
      }
      const program = new DeliveryNodeProgram(
        {
          slots: 16,
          channels: { ...CHANNELS_DEFAULTS, copies: 2 },
          timing: TIMINGS.local,
          seeds: urls,
          sessionsPerSecond: 200,
          log: (host, topic, text) => {
            if (topic === 'misbehaved') violations.push({ rule: 'crash', what: `node ${host}: ${text}` });
          },
        },
        ports,
      );
      callNode(world, ports.host, program, 0, (now) => app.connect(ports.host, program, now));
      return program;
    },
  });
  const app = new SimulatedApp(world, scenario.appOutages, new SeededRandom(seed, APP_RANDOM_STREAM));
  const newcomers = new Newcomers(world, nodes, (what) => violations.push({ rule: 'wrong answer', what }));
  for (const { at, host, does } of scenario.newcomers) newcomers.plan(at, host, ROOM, does);
  for (let i = 0; i < nodes; i++) world.at(i * 20, () => world.start(i));
  for (let i = 0; i < clients.length; i++) world.at(CLIENTS_START_MS + i, () => world.start(nodes + i));
  world.at(ALL_CONNECTED_AT_MS, () => {
    isStable = true;
  });
  try {
    world.run(faultsEndAt);
    world.disableTriggers();
    world.conditions.endAll();
    isStable = false;
    const startMissing = (): void => {
      for (let i = 0; i < nodes; i++) if (world.hosts[i]!.process === undefined) world.start(i);
    };
    // nodes that are still draining stop within nine seconds, and are then started again too
    for (let afterMs = 0; afterMs <= 9_000; afterMs += 500) world.at(world.now + afterMs, startMissing);
    world.run(world.now + recoveryMs);
    checkClients(world, scenario, violations);
    checkApp(app, world, scenario, violations);
  } catch (error) {
    violations.push({ rule: 'crash', what: error instanceof Error ? (error.stack ?? error.message) : String(error) });
  }
  return { violations, hash: world.trace.hash, reportedChanges, checkedAnswers: newcomers.checked };
}

function connectedClients(world: World, { nodes, clients }: PresenceScenario): PresenceScenario['clients'] {
  return clients.filter((_, i) => !(world.hosts[nodes + i]!.process!.program as ClientProgram).isAway);
}

function checkApp(app: SimulatedApp, world: World, scenario: PresenceScenario, violations: PresenceViolation[]): void {
  const clients = connectedClients(world, scenario).map(({ user, reads }) => ({ user, channels: reads }));
  const truth = OnlinePicture.factsOf(clients);
  for (const what of app.picture.errors(truth)) violations.push({ rule: 'wrong picture', what });
  if (scenario.needsSnapshots) return;
  for (const what of app.pictureFromEvents.errors(truth)) violations.push({ rule: 'wrong events', what });
}

/** Compares what each client sees with the connected users that use presence. */
function checkClients(world: World, scenario: PresenceScenario, violations: PresenceViolation[]): void {
  const { nodes, clients, finalCommands } = scenario;
  const programs = world.hosts.slice(nodes).map((host) => host.process?.program as ClientProgram);
  // user → the last command that set the user's state
  const stateCommands = new Map(
    finalCommands
      .filter(([, command]) => command.startsWith('state '))
      .map(([i, command]) => [clients[i]!.user, command]),
  );
  // a client that sets a state uses presence from then on
  const connected = connectedClients(world, scenario).filter(
    ({ user, reads, presence }) => (presence || stateCommands.has(user)) && reads.includes(ROOM),
  );
  const users = [...new Set(connected.map(({ user }) => user))].filter((user) => user !== '').sort();
  const anonymous = connected.filter(({ user }) => user === '').length;
  const statesOf = (user: string): unknown[] =>
    programs.flatMap((program, i) => {
      const members = clients[i]!.user === user && !program.isAway && program.membersIn(ROOM);
      return members ? [members.state ?? {}] : [];
    });
  for (const [i, program] of programs.entries()) {
    const who = `${program.id} (${clients[i]!.user})`;
    if (program.isAway || !clients[i]!.presence) continue;
    if (!program.isReading) violations.push({ rule: 'not connected', what: who });
    const seen = program.membersIn(ROOM)!.presence;
    const list = seen.users.toSorted().join();
    if (list !== users.join())
      violations.push({ rule: 'wrong list', what: `${who} sees ${list}, but ${users.join()} are connected` });
    if (seen.count !== users.length || seen.anonymous !== anonymous) {
      const counted = `${seen.count} and ${seen.anonymous} anonymous`;
      violations.push({ rule: 'wrong count', what: `${who} counts ${counted}, not ${users.length} and ${anonymous}` });
    }
    for (const { user, state, states } of seen.members) {
      const [shown, set] = [states, statesOf(user)].map((list) =>
        list
          .map((one) => JSON.stringify(one))
          .sort()
          .join(),
      );
      if (shown !== set)
        violations.push({
          rule: 'wrong state',
          what: `${who} sees the states ${shown} for ${user}, whose tabs have ${set}`,
        });
      const lastCommand = stateCommands.get(user);
      if (lastCommand !== undefined && lastCommand !== `state ${state}`) {
        const what = `${who} sees state ${state} for ${user}, who set ${lastCommand}`;
        violations.push({ rule: 'wrong state', what });
      }
    }
  }
}
