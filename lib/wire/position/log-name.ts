/**
 * Names of logs: eight characters. The first three say when the log was begun, in steps of ten minutes, so that every node and
 * client can tell which of two logs is newer. The others are random. In logs written by halod 0.1.0, all eight are random.
 */
import type { LogId } from '../ids.js';

const DIGITS = 'ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789-_';
const BASE = 64;
const TIME_DIGITS = 3;
const TIME_STEP_MS = 600_000;
/** After this many steps, which is five years, the numbers wrap around. */
const STEPS = BASE ** TIME_DIGITS;

/** `time`: ms since 1970 by the cluster's clock. `random`: at least five random characters. */
export function newLogName(time: number, random: string): LogId {
  let step = Math.floor(time / TIME_STEP_MS) % STEPS;
  let name = random.slice(0, 8 - TIME_DIGITS);
  for (let i = 0; i < TIME_DIGITS; i++) {
    name = DIGITS[step % BASE] + name;
    step = Math.floor(step / BASE);
  }
  return name as LogId;
}

export function isNewerLog(log: LogId, than: LogId): boolean {
  return daysNewer(log, than) > 0;
}

/** How many days after `than` the log was begun; 0 if it is not newer. */
export function daysNewer(log: LogId, than: LogId): number {
  const steps = (stepOf(log) - stepOf(than) + STEPS) % STEPS;
  // the numbers wrap around, so a log that seems newer by half their range or more is in fact older
  return steps < STEPS / 2 ? (steps * TIME_STEP_MS) / 86_400_000 : 0;
}

function stepOf(log: LogId): number {
  let step = 0;
  for (let i = 0; i < TIME_DIGITS; i++) step = step * BASE + DIGITS.indexOf(log[i]!);
  return step;
}
