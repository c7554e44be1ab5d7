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
/**
 * A position must name all logs of one step, and up to 15 newer ones (position.ts). With this many, it still has room
 * for some lost logs.
 */
const LOGS_PER_STEP = 40;
/** A name that is further ahead is a random one. */
const AHEAD_DAYS_MAX = 1;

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

/**
 * Names a new log of a slot that already has `logs`. The name normally encodes the ten-minute step that contains `time`.
 * A later step is used if `LOGS_PER_STEP` logs already share that step, or if the new log would look older than an
 * existing one.
 */
export function nextLogName(time: number, random: string, logs: readonly LogId[]): LogId {
  for (let at = time; ; at += TIME_STEP_MS) {
    const name = newLogName(at, random);
    const isBehind = logs.some((log) => isNewerLog(log, name) && daysNewer(log, name) <= AHEAD_DAYS_MAX);
    if (!isBehind && logs.filter((log) => stepOf(log) === stepOf(name)).length < LOGS_PER_STEP) return name;
  }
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
