/**
 * The monotonic clock of a node. On Linux, `performance.now()` stands still while the machine sleeps, so this clock adds
 * the time of each sleep. A node then handles a sleep like any other stall. Otherwise it would trust leases that have
 * expired, and the cluster's clock would stay behind by the length of the sleep.
 */
import { uptime } from 'node:os';

/** In milliseconds. */
export interface SystemClocks {
  /** Monotonic, but may stand still during a sleep. */
  awake(): number;
  /** Advances during a sleep, but can also be set. */
  wall(): number;
  /** Advances during a sleep and cannot be set, but is coarse and slow to read. */
  sinceBoot(): number;
}

/** The time since boot may be in whole seconds, so a smaller difference does not prove a sleep. */
const SLEEP_MS_MIN = 1_000;
/** Going to sleep and waking up takes longer than this, so no sleep lies between two readings that are closer. */
const CHECK_AFTER_MS = 1;

export function createMonotonicClock({ awake, wall, sinceBoot }: SystemClocks): () => number {
  let checkedAt = awake();
  let wallAheadMs = wall() - checkedAt;
  const bootAheadMs = sinceBoot() - checkedAt;
  let sleptMs = 0;
  return () => {
    const now = awake();
    if (now - checkedAt < CHECK_AFTER_MS) return now + sleptMs;
    checkedAt = now;
    const jumpMs = wall() - now - wallAheadMs;
    wallAheadMs += jumpMs;
    if (jumpMs > SLEEP_MS_MIN) {
      // `awake` is read again, and last, so that a stall between the readings does not pass for a sleep
      const uncountedMs = sinceBoot() - awake() - bootAheadMs - sleptMs;
      if (uncountedMs > SLEEP_MS_MIN) sleptMs += Math.min(jumpMs, uncountedMs);
    }
    return now + sleptMs;
  };
}

/** NaN in a sandbox that denies it. No sleep is counted then. */
function readUptimeMs(): number {
  try {
    return 1_000 * uptime();
  } catch {
    return Number.NaN;
  }
}

export const monotonicNow = createMonotonicClock({
  awake: () => performance.now(),
  wall: () => Date.now(),
  sinceBoot: readUptimeMs,
});
