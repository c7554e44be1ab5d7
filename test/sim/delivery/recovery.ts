/** Checks that nodes and clients have recovered, some time after the last fault. */

import type { World } from '../world.js';
import type { Program, SimProcess } from '../world-hosts.js';
import { DeliveryNodeProgram } from './node-program.js';
import type { DeliveryScenario, DeliveryViolation } from './types.js';

/** What every program of a simulated client reports. */
interface Client extends Program {
  /** Number of publishes without an answer. */
  readonly pending: number;
  /** The client is connected, and all its subscriptions are active. */
  readonly isReading: boolean;
}

/** Checks that all nodes serve and use the same table, all clients read and have all answers, and there are enough copies. */
export function checkRecovery(world: World, scenario: DeliveryScenario, violations: DeliveryViolation[]): void {
  const { nodes, channels } = scenario;
  const programs = world.hosts.map((host) => (host.process as SimProcess | undefined)?.program);
  const running = programs.slice(0, nodes).filter((program) => program instanceof DeliveryNodeProgram);
  const report = (what: string) => void violations.push({ rule: 'liveness', what });
  const iterations = new Set(running.map((n) => n.core.placement.table.iteration));
  if (running.length !== nodes) report(`${running.length} of ${nodes} nodes run`);
  if (iterations.size > 1) report(`the nodes use ${iterations.size} different tables`);
  for (const { id, core } of running) if (core.state !== 'serving') report(`${id} is ${core.state}`);
  for (const { id, pending, isReading } of programs.slice(nodes) as Client[]) {
    if (pending > 0) report(`${id} waits for ${pending} answers`);
    if (!isReading) report(`${id} does not read all channels that it subscribed to`);
  }
  if (violations.length === 0) checkCopies(running, channels.acks, violations);
}

/**
 * Checks that each channel's owner has each message once and has delivered all entries, and that enough nodes hold each entry.
 */
function checkCopies(running: readonly DeliveryNodeProgram[], acks: number, violations: DeliveryViolation[]): void {
  /** Entry, as `<log>.<number>` → how many nodes hold it. */
  const holderCounts = new Map<string, number>();
  for (const { inspection } of running) {
    for (const { logId, s } of inspection.entries()) {
      const entryName = `${logId}.${s.toString(36)}`;
      holderCounts.set(entryName, (holderCounts.get(entryName) ?? 0) + 1);
    }
  }
  const copiesDue = Math.min(acks, running.length);
  for (const { inspection, id } of running) {
    for (const { channel, logsBehind } of inspection.ownedChannels()) {
      if (logsBehind > 0)
        violations.push({
          rule: 'stuck',
          what: `${id} has entries in ${logsBehind} logs of ${channel} that it has not delivered`,
        });
      const seen = new Set<string>();
      const entries = [...inspection.entriesOf(channel)];
      // A duplicate, whose message came in another log too, does not count towards the channel's limit. For each one that only
      // this node recognises, it may keep an older message that the others have removed. So some of the oldest may lack copies.
      const excusedCount = entries.filter(({ isDuplicate }) => isDuplicate).length;
      for (const [i, entry] of entries.entries()) {
        if (entry.isDuplicate) continue;
        const entryName = `${entry.logId}.${entry.s.toString(36)}`;
        const copies = holderCounts.get(entryName) ?? 0;
        if (copies < copiesDue && i >= excusedCount)
          violations.push({ rule: 'under-replicated', what: `${entryName} of ${channel}: ${copies} copies` });
        const message = entry.publisher === '' ? entry.id : `${entry.publisher} ${entry.seq}`;
        // clearing a channel frees its ids
        if (entry.kind === 'deletion' && entry.data === 'null') seen.clear();
        if (seen.has(message)) violations.push({ rule: 'ordered-twice', what: `${message} in ${channel} at ${id}` });
        seen.add(message);
      }
    }
  }
}
