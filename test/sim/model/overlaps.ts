/**
 * The border between the two levels of promise in docs/guarantees.md. The rules of precision are suspended from the
 * moment in which a second fault begins until both have ended. No rule of safety is.
 */
import type { Outage, Period } from './history.js';

/** For 30 s after a stall, and until the next heartbeat, a client takes a silent node for a slow link. */
const PATIENT_MS = 34_000;
/** docs/guarantees.md: recovery takes about half a minute if machines vanish. */
export const VANISHED_MS = 30_000;

/** The periods of overlapping faults. `meetMs` is the time that nodes need to recover from a fault. */
export function overlapsOf(outages: readonly Outage[], meetMs: number): Period[] {
  // A jump of all clocks only stands for time that passes.
  const faults = outages.filter(({ kind }) => kind !== 'suspended').sort((a, b) => a.from - b.from);
  return faults.flatMap((second, i) =>
    faults
      .slice(0, i)
      .filter((first) => !areOneFault(first, second))
      .filter((first) => second.from <= first.to + recoveryMs(first, second, meetMs))
      .map((first) => ({ from: second.from, to: Math.max(endOf(first), endOf(second)) })),
  );
}

/**
 * An outage ends once no node lists the vanished machines as alive. They may then still count as joining or suspect, and
 * the takeover after another fault waits for them.
 */
function endOf({ from, to, hasVanished }: Outage): number {
  return hasVanished === true ? Math.max(to, from + VANISHED_MS) : to;
}

function areOneFault(first: Outage, second: Outage): boolean {
  return first.partOf !== undefined && first.partOf === second.partOf && !(isSilent(first) && isSilent(second));
}

/** To a client, a machine that vanishes looks like one that stalls. */
function isSilent({ kind, hasVanished }: Outage): boolean {
  return kind === 'stalled' || hasVanished === true;
}

function recoveryMs(first: Outage, second: Outage, meetMs: number): number {
  if (isSilent(first) && isSilent(second)) return PATIENT_MS;
  // A rolling restart does not pause between its joins and drains.
  return first.spared !== undefined && second.spared !== undefined ? 0 : meetMs;
}
