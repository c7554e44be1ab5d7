/** Converts the fields of requests about groups to arguments for the core. Invalid fields throw a HalodError. */

import { HalodError } from '../../../base/errors.js';
import { LIMITS } from '../../../base/limits.js';
import { checkNames } from '../../../base/nearest.js';
import { TIMEOUTS } from '../../../base/timeouts.js';
import type {
  Acknowledgement,
  BatchRenewal,
  GroupChange,
  WorkBatch,
  WorkerTerms,
} from '../../../core/features/groups/calls.js';
import type { ChannelChoice } from '../../../wire/peer/patterns.js';

const LEASE_S = { min: 1, max: 3_600 } as const;
const DEFAULT_LIMIT = 100;
/** `<the core's receipt>.<number of items>[.<hex bit mask of the gaps>]`. In `abc.3.2`, the second of three items is a gap. */
const RECEIPT = /^([\w-]+)\.(\d{1,4})(?:\.([\da-f]{1,250}))?$/;

/** Without `lease`, `leaseMs` is 0, which keeps the group's present lease or the default. */
export function settingsFrom(fields: object): GroupChange {
  const known = knownFields(fields, ['match', 'channels', 'lease', 'whenFull', 'attempts', 'backoff', 'lookback']);
  const { match, channels, lease, whenFull } = known;
  if (whenFull !== undefined && whenFull !== 'drop' && whenFull !== 'refuse')
    refuse('whenFull must be "drop" or "refuse"');
  const attempts = known.attempts === undefined ? undefined : countFrom('attempts', known.attempts);
  if ((attempts ?? 0) > LIMITS.groupAttemptsMax) refuse(`attempts must be at most ${LIMITS.groupAttemptsMax}`);
  const backoffMs = msFrom('backoff', known.backoff);
  if ((backoffMs ?? 0) > LIMITS.groupBackoffMsMax)
    refuse(`backoff must be at most ${LIMITS.groupBackoffMsMax / 1_000} seconds`);
  const lookbackMs = msFrom('lookback', known.lookback);
  return {
    choice: choiceFrom(match, channels),
    leaseMs: leaseMsFrom(lease),
    whenFull,
    attempts,
    backoffMs,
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

/** A worker numbers only the messages of a batch, but the core numbers its gaps too. The receipt says where the gaps are, so any node can convert them. */
export function receiptOf({ receipt, items }: WorkBatch): string {
  const gaps = items.reduce((bits, { gap }, i) => (gap === undefined ? bits : bits | (1n << BigInt(i))), 0n);
  return `${receipt}.${items.length}${gaps === 0n ? '' : `.${gaps.toString(16)}`}`;
}

export function acknowledgementFrom(fields: object): Acknowledgement {
  const { receipt, done, failed } = indexesFrom(knownFields(fields, ['receipt', 'done', 'failed']));
  return { receipt, done, failed };
}

export function renewalFrom(fields: object): BatchRenewal {
  const {
    receipt,
    count,
    done = [],
    failed = [],
    returned,
  } = indexesFrom(knownFields(fields, ['receipt', 'done', 'failed', 'returned']));
  const settled = new Set([...done, ...failed, ...returned]);
  return { receipt, done, failed, keep: [...Array(count).keys()].filter((i) => !settled.has(i)) };
}

/** Converts a worker's indexes to the core's indexes. `count` is the number of items in the core's batch. */
function indexesFrom(fields: Record<string, unknown>): Acknowledgement & { count: number; returned: number[] } {
  const { receipt: text, done, failed = [], returned = [] } = fields;
  const [, receipt, count, hex = '0'] = (typeof text === 'string' && RECEIPT.exec(text)) || [];
  if (receipt === undefined || Number(count) > LIMITS.patternPageMax)
    refuse('pass the receipt that came with the messages');
  const bits = BigInt(`0x${hex}`);
  const [messages, gaps] = [[] as number[], [] as number[]];
  for (let i = 0; i < Number(count); i++) {
    const isGap = bits !== 0n && ((bits >> BigInt(i)) & 1n) === 1n;
    if (isGap) gaps.push(i);
    else messages.push(i);
  }
  const coreIndexesOf = (name: string, indexes: unknown): number[] => {
    if (!Array.isArray(indexes) || !indexes.every((i) => Number.isInteger(i) && i in messages))
      refuse(`${name} must be a list of indexes into the ${messages.length} messages of the receipt, beginning at 0`);
    return [...new Set<number>(indexes)].map((i) => messages[i]!);
  };
  return {
    receipt,
    done: done === undefined ? done : [...gaps, ...coreIndexesOf('done', done)],
    failed: coreIndexesOf('failed', failed),
    returned: coreIndexesOf('returned', returned),
    count: Number(count),
  };
}

/** A misspelt `failed` would acknowledge all messages, so unknown fields are refused. */
function knownFields<Name extends string>(fields: object, names: readonly Name[]): Partial<Record<Name, unknown>> {
  checkNames('field', Object.keys(fields), names);
  return fields;
}

function refuse(message: string): never {
  throw new HalodError('bad-request', message);
}
