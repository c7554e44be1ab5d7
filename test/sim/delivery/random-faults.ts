/** Random faults for delivery scenarios. The first `nodes` hosts are nodes, the others clients. */
import type { Fault } from '../world-faults.js';
import type { SeededRandom } from '../world-random.js';

/** Enough time after a restart for the cluster to restore all copies. */
const RESTORE_COPIES_MS = 4_000;
/** Faults only hit this many clients: the first ones, which every scenario has. */
const CLIENTS = 7;
/** Faults begin at this time, when all nodes have joined and clients are connected. */
export const FAULTS_START_MS = 1_200;

/**
 * Kills one node after another and restarts it, half of the time so soon that the others may not notice. The next kill only
 * comes after the cluster has had time to restore all copies.
 */
export function kills(nodes: number, faultsEndAt: number, random: SeededRandom): Fault[] {
  const faults: Fault[] = [];
  let at = FAULTS_START_MS + random.between(500, 3_000);
  while (at < faultsEndAt - 1_000) {
    const host = random.below(nodes);
    const downMs = random.chance(0.5) ? random.between(50, 400) : random.between(400, 3_000);
    faults.push({ at, kind: 'kill', host });
    faults.push({ at: at + downMs, kind: 'restart', host, keepsDisk: random.chance(0.5) });
    at += downMs + RESTORE_COPIES_MS + random.between(500, 2_500);
  }
  return faults;
}

/**
 * One partition into two sides of at least two nodes each, usually long enough for each side to take over the other's slots.
 * Meanwhile clients lose their connections, and some reconnect to the other side.
 */
export function splits(nodes: number, faultsEndAt: number, random: SeededRandom): Fault[] {
  const faults: Fault[] = [];
  const at = FAULTS_START_MS + random.between(0, 500);
  const shuffled = random.shuffled(Array.from({ length: nodes }, (_, i) => i));
  const forMs = Math.min(faultsEndAt - at - 500, random.between(6_500, 8_500));
  faults.push({ at, kind: 'partition', groups: [shuffled.slice(0, 2), shuffled.slice(2)], forMs });
  if (random.chance(0.6))
    faults.push({
      at: at + random.between(0, forMs),
      kind: 'delay',
      host: shuffled[0]!,
      addMs: random.between(20, 150),
      forMs,
    });
  for (let i = 4 + random.below(8); i > 0; i--) {
    const client = nodes + random.below(CLIENTS);
    const breakAt = at + random.between(0, forMs + 800);
    // the client cannot reach the node for a moment, so that it connects to another one
    const host = random.below(nodes);
    faults.push({ at: breakAt, kind: 'cut', from: [client], to: [host], forMs: random.between(100, 2_000) });
    faults.push({ at: breakAt, kind: 'break', a: host, b: client });
  }
  return faults.sort((a, b) => a.at - b.at);
}

/** Repeatedly cuts one node off from the other nodes but not from its clients, and kills it meanwhile or right afterwards. */
export function cutOff(nodes: number, faultsEndAt: number, random: SeededRandom): Fault[] {
  const faults: Fault[] = [];
  for (
    let at = FAULTS_START_MS + random.between(0, 1_000);
    at < faultsEndAt - 4_000;
    at += random.between(7_000, 9_000)
  ) {
    const host = random.below(nodes);
    const forMs = random.between(600, 4_500);
    const others = Array.from({ length: nodes }, (_, i) => i).filter((i) => i !== host);
    faults.push({ at, kind: 'partition', groups: [[host], others], forMs });
    for (let i = random.below(8); i > 0; i--) {
      faults.push({ at: at + random.between(0, forMs), kind: 'break', a: host, b: nodes + random.below(CLIENTS) });
    }
    const killAt = at + (random.chance(0.7) ? random.between(50, forMs) : forMs + random.between(0, 150));
    faults.push({ at: killAt, kind: 'kill', host });
    faults.push({ at: killAt + random.between(300, 3_000), kind: 'restart', host, keepsDisk: true });
  }
  return faults.sort((a, b) => a.at - b.at);
}

/**
 * Repeatedly kills all nodes at once, or a single one, and restarts them with their journals. Sometimes a node is also cut off.
 * Any number of kills is allowed, because every acknowledged message is in the journals of two nodes. For the same reason, one
 * disk may be lost in a run.
 */
export function outages(nodes: number, faultsEndAt: number, random: SeededRandom): Fault[] {
  const faults: Fault[] = [];
  // the next restart of this host erases its disk; -1: no host loses its disk
  let hostToLoseDisk = random.chance(0.3) ? random.below(nodes) : -1;
  const all = Array.from({ length: nodes }, (_, i) => i);
  for (
    let at = FAULTS_START_MS + random.between(300, 2_000);
    at < faultsEndAt - 2_000;
    at += random.between(1_500, 6_000)
  ) {
    const victims = random.chance(0.6) ? all : [random.below(nodes)];
    if (random.chance(0.3)) {
      const cutOffNode = random.below(nodes);
      const groups = [[cutOffNode], all.filter((n) => n !== cutOffNode)];
      const cutAt = Math.max(FAULTS_START_MS, at - random.between(0, 1_500));
      faults.push({ at: cutAt, kind: 'partition', groups, forMs: random.between(300, 3_000) });
    }
    for (const host of victims) {
      const killAt = at + random.between(0, 50);
      faults.push({ at: killAt, kind: 'kill', host });
      // sometimes the node is back before the others are killed
      const downMs = random.chance(0.2) ? random.between(1, 50) : random.between(100, 4_000);
      faults.push({ at: killAt + downMs, kind: 'restart', host, keepsDisk: host !== hostToLoseDisk });
      if (host === hostToLoseDisk) hostToLoseDisk = -1;
    }
  }
  return faults.sort((a, b) => a.at - b.at);
}

/** Nodes lose single frames that they send to clients. Frames to other nodes are safe, see `losesMessages` in run.ts. */
export function frameLosses(nodes: number, faultsEndAt: number, random: SeededRandom): Fault[] {
  return Array.from({ length: 3 }, () => ({
    at: random.between(FAULTS_START_MS, faultsEndAt - 1_000),
    kind: 'loss' as const,
    host: random.below(nodes),
    in: 0,
    out: random.between(0.02, 0.3),
    forMs: random.between(500, 4_000),
  }));
}

/**
 * Faults that move slots to other nodes without losing data. At most one node leaves, and only if two others remain even when
 * a trigger kills another one.
 */
export function slotMoves(nodes: number, faultsEndAt: number, random: SeededRandom): Fault[] {
  const all = Array.from({ length: nodes }, (_, i) => i);
  let mayLeave = nodes >= 4;
  return Array.from({ length: 1 + random.below(3) }, (): Fault => {
    const at = random.between(FAULTS_START_MS, faultsEndAt - 2_500);
    const host = random.below(nodes);
    if (mayLeave && random.chance(0.4)) {
      mayLeave = false;
      return { at, kind: 'command', host, command: 'drain' };
    }
    const forMs = random.between(1_000, 3_500);
    if (random.chance(0.4)) return { at, kind: 'stall', host, forMs };
    return { at, kind: 'partition', groups: [[host], all.filter((n) => n !== host)], forMs };
  }).sort((a, b) => a.at - b.at);
}

/** Many random faults of different kinds, which may overlap. */
export function noise(nodes: number, faultsEndAt: number, random: SeededRandom): Fault[] {
  const faults: Fault[] = [];
  const all = Array.from({ length: nodes }, (_, i) => i);
  const count = 3 + random.below(7);
  // at most one kill, because two could remove all copies of a message
  const killAt = random.chance(0.6) ? FAULTS_START_MS + random.between(0, 4_000) : Number.POSITIVE_INFINITY;
  if (killAt < faultsEndAt) {
    const host = random.below(nodes);
    faults.push({ at: killAt, kind: 'kill', host });
    faults.push({ at: killAt + random.between(50, 3_000), kind: 'restart', host, keepsDisk: random.chance(0.5) });
  }
  for (let i = 0; i < count; i++) {
    const at = random.between(FAULTS_START_MS, faultsEndAt - 500);
    const forMs = Math.min(faultsEndAt - at, random.between(200, 6_000));
    const host = random.below(nodes);
    const other = (host + 1 + random.below(nodes - 1)) % nodes;
    const shuffled = random.shuffled(all);
    const split = 1 + random.below(nodes - 1);
    switch (random.below(8)) {
      case 0:
        faults.push({ at, kind: 'partition', groups: [shuffled.slice(0, split), shuffled.slice(split)], forMs });
        break;
      case 1:
        faults.push({ at, kind: 'partition', groups: [[host], all.filter((n) => n !== host)], forMs });
        break;
      case 2:
        faults.push({ at, kind: 'cut', from: [host], to: [other], forMs });
        break;
      case 3:
        faults.push({ at, kind: 'clog', from: host, to: other, forMs });
        break;
      case 4:
        faults.push({ at, kind: 'stall', host, forMs: Math.min(forMs, 5_000) });
        break;
      case 5:
        faults.push({ at, kind: 'break', a: host, b: other });
        break;
      case 6:
        faults.push({ at, kind: 'delay', host, addMs: random.between(1, 120), forMs });
        break;
      case 7:
        faults.push({ at, kind: 'break', a: host, b: nodes + random.below(CLIENTS) });
        break;
    }
  }
  return faults.sort((a, b) => a.at - b.at);
}

/**
 * Drains and restarts one node after the other, as in an upgrade. Wall clocks jump, sometimes back. Then a node cannot take its
 * next generation from the clock, and must count up from the previous one.
 */
export function plannedRestarts(nodes: number, faultsEndAt: number, random: SeededRandom): Fault[] {
  const faults: Fault[] = [];
  let at = FAULTS_START_MS + random.between(200, 1_000);
  for (let host = random.below(nodes); at < faultsEndAt - 2_000 && nodes > 1; host = (host + 1) % nodes) {
    // Sometimes the next node restarts as the drain begins. Without a journal, it loses the entries that it has confirmed.
    if (nodes > 2 && random.chance(0.4))
      faults.push({ at: at + random.between(-100, 150), kind: 'restart', host: (host + 1) % nodes, keepsDisk: true });
    faults.push({ at, kind: 'command', host, command: 'drain' });
    at += random.between(3_000, 6_000);
    faults.push({ at, kind: 'restart', host, keepsDisk: true });
    at += random.between(1_500, 3_000);
  }
  for (let i = 0; i < 2; i++) {
    const ms = Math.round(random.between(-2, 2) * 3_600_000);
    faults.push({ at: random.between(0, faultsEndAt), kind: 'skew', host: random.below(nodes), ms });
  }
  return [...faults, ...awayTimes(nodes, faultsEndAt, random, 2)];
}

/** `count` times, a reader (client 3, 4 or 5, counted from 0) stops for a while and resumes with its exported state. */
export function awayTimes(nodes: number, faultsEndAt: number, random: SeededRandom, count: number): Fault[] {
  return Array.from({ length: count }, () => ({
    at: random.between(FAULTS_START_MS, faultsEndAt),
    kind: 'command' as const,
    host: nodes + 3 + random.below(3),
    command: `away ${Math.round(random.between(200, 5_000))}`,
  }));
}
