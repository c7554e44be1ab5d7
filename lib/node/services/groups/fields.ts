/** Converts the fields of requests about groups to arguments for the core. Invalid fields throw a HalodError. */

import { HalodError } from '../../../base/errors.js';
import { LIMITS } from '../../../base/limits.js';
import { checkNames } from '../../../base/nearest.js';
import { TIMEOUTS } from '../../../base/timeouts.js';
import type { Acknowledgement, BatchRenewal, GroupChange } from '../../../core/features/groups/calls.js';
import type { WorkerTerms } from '../../../core/features/groups/fetch.js';
import type { ChannelChoice } from '../../../wire/peer/patterns.js';

const LEASE_S = { min: 1, max: 3_600 } as const;
const DEFAULT_LIMIT = 100;

/** Without `lease`, `leaseMs` is 0, which keeps the group's present lease or the default. */
export function settingsFrom(fields: object): GroupChange {
  const known = knownFields(fields, [
    'match',
    'channels',
    'lease',
    'whenFull',
    'attempts',
    'backoff',
    'delay',
    'lookback',
  ]);
  const { match, channels, lease, whenFull } = known;
  if (whenFull !== undefined && whenFull !== 'drop' && whenFull !== 'refuse')
    refuse('whenFull must be "drop" or "refuse"');
  const attempts = known.attempts === undefined ? undefined : countFrom('attempts', known.attempts);
  if ((attempts ?? 0) > LIMITS.groupAttemptsMax) refuse(`attempts must be at most ${LIMITS.groupAttemptsMax}`);
  const backoffMs = msFrom('backoff', known.backoff);
  if ((backoffMs ?? 0) > LIMITS.groupBackoffMsMax)
    refuse(`backoff must be at most ${LIMITS.groupBackoffMsMax / 1_000} seconds`);
  const delayMs = msFrom('delay', known.delay);
  if ((delayMs ?? 0) > LIMITS.groupDelayMsMax)
    refuse(`delay must be at most ${LIMITS.groupDelayMsMax / 1_000} seconds`);
  const lookbackMs = msFrom('lookback', known.lookback);
  return {
    choice: choiceFrom(match, channels),
    leaseMs: leaseMsFrom(lease),
    whenFull,
    attempts,
    backoffMs,
    delayMs,
    lookbackMs,
  };
}

export function retryCursorFrom(fields: object): string {
  const { after = '' } = knownFields(fields, ['after']);
  return typeof after === 'string' ? after : refuse('after must be a string');
}

/** Upper limits are not checked here, because the core caps the numbers. */
export function nextFrom(fields: object): { limit: number; waitMs: number; terms: WorkerTerms } {
  const known = knownFields(fields, ['limit', 'wait', 'id', 'lease', 'concurrency', 'match', 'channels']);
  const { limit = DEFAULT_LIMIT, concurrency = limit, wait = TIMEOUTS.pollWaitMs / 1_000, id, match, channels } = known;
  if (typeof wait !== 'number' || wait < 0) refuse('wait must be a number of seconds, 0 or more');
  if (id !== undefined && typeof id !== 'string') refuse('id must be a string');
  const choice = match === undefined && channels === undefined ? undefined : choiceFrom(match, channels);
  return {
    limit: countFrom('limit', limit),
    waitMs: Math.round(1_000 * wait),
    terms: { id, choice, leaseMs: leaseMsFrom(known.lease), concurrency: countFrom('concurrency', concurrency) },
  };
}

function choiceFrom(match: unknown, channels: unknown): ChannelChoice {
  const hasBoth = match !== undefined && channels !== undefined;
  const names = match === undefined ? channels : [match];
  if (hasBoth || !Array.isArray(names) || names.some((name) => typeof name !== 'string'))
    refuse('a group reads either match, a pattern such as "order:*", or channels, a list of names');
  return { names: [...new Set<string>(names)], isLiteral: match === undefined };
}

function leaseMsFrom(lease: unknown): number {
  if (lease !== undefined && !(typeof lease === 'number' && lease >= LEASE_S.min && lease <= LEASE_S.max))
    refuse(`lease must be a number of seconds from ${LEASE_S.min} to ${LEASE_S.max}`);
  return Math.round(1_000 * (lease ?? 0));
}

function msFrom(name: string, seconds: unknown): number | undefined {
  if (seconds === undefined) return undefined;
  if (!(typeof seconds === 'number' && seconds >= 0)) refuse(`${name} must be a number of seconds, 0 or more`);
  return Math.round(1_000 * seconds);
}

function countFrom(name: string, value: unknown): number {
  if (typeof value !== 'number' || !Number.isInteger(value) || value < 1)
    refuse(`${name} must be a whole number above 0`);
  return value;
}

/** The core checks the receipt and the indexes, which depend on each other. */
export function acknowledgementFrom(fields: object): Acknowledgement {
  return knownFields(fields, ['receipt', 'done', 'failed']) as Acknowledgement;
}

export function renewalFrom(fields: object): BatchRenewal {
  return knownFields(fields, ['receipt', 'done', 'failed', 'returned']) as BatchRenewal;
}

/** A misspelt `failed` would acknowledge all messages, so unknown fields are refused. */
function knownFields<Name extends string>(fields: object, names: readonly Name[]): Partial<Record<Name, unknown>> {
  checkNames('field', Object.keys(fields), names);
  return fields;
}

function refuse(message: string): never {
  throw new HalodError('bad-request', message);
}
