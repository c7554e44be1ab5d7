import { createHash } from 'node:crypto';
import test from 'ava';
import { HalodError } from '../../lib/base/errors.js';
import { PUBLIC_LIMITS } from '../../lib/base/public-limits.js';
import type { LogId } from '../../lib/wire/ids.js';
import { isNewerLog, newLogName } from '../../lib/wire/position/log-name.js';
import { parsePlace } from '../../lib/wire/position/pattern-position.js';
import {
  coversPosition,
  EMPTY_POSITION,
  formatPosition,
  NEWEST_LOGS,
  type Position,
  parsePosition,
  readUpTo,
} from '../../lib/wire/position/position.js';
import { intersectPositions, mergePositions, shortened } from '../../lib/wire/position/shorten.js';
import {
  formatStreamPosition,
  formatStreamVectors,
  parseStreamPosition,
} from '../../lib/wire/position/stream-position.js';

const A = 'AAAAAAAA' as LogId;
const B = 'b_-45678' as LogId;
const position = (items: [LogId, number][]): Position => new Map(items);

test('a position is written as text that is safe in URLs and headers, and is read back', (t) => {
  const both = position([
    [A, 1],
    [B, 1_000_000_000],
  ]);
  t.is(formatPosition(both), '1~AAAAAAAA.1~b_-45678.gjdgxs');
  t.deepEqual(parsePosition(formatPosition(both)), both);
  t.deepEqual(parsePosition('1~'), EMPTY_POSITION);
});

for (const bad of [
  '',
  '1',
  '2~AAAAAAAA.1',
  '1~AAAAAAAA',
  '1~AAAAAAA.1',
  '1~AAAAAAAA.',
  '1~AAAAAAAA.-1',
  '1~AAAAAAAA.Z',
  '1~AAAAAAAA.1~',
  '1~AAAAAAAA.1~AAAAAAAA.2',
  '1~AAAAAAAA.zzzzzzzzzzzz',
  '1~AAAAAAAA.1\n',
  '1!x!',
  `1~${Array.from({ length: PUBLIC_LIMITS.positionLogsMax + 1 }, (_, i) => `AAAAA${String(i).padStart(3, '0')}.1`).join('~')}`,
  `1~${'A'.repeat(PUBLIC_LIMITS.positionBytesMax)}`,
]) {
  test(`${JSON.stringify(bad.slice(0, 40))} is not a position`, (t) => {
    t.throws(() => parsePosition(bad), { instanceOf: HalodError, message: /./ });
  });
}

test('the position of a stream contains those of its channels, in whatever order they are named', (t) => {
  const positionOf = (channel: string) => position([[A, channel.length]]);
  const text = formatStreamPosition(['bb', 'a', 'ccc'], positionOf);
  t.is(text, formatStreamVectors(['a', 'bb', 'ccc'], ['AAAAAAAA.1', 'AAAAAAAA.2', 'AAAAAAAA.3']));
  t.deepEqual(parseStreamPosition(text, ['ccc', 'bb', 'a'])!.get('bb'), positionOf('bb'));
  t.is(parseStreamPosition(text, ['a', 'bb']), undefined, 'it was written for other channels');
  t.is(parseStreamPosition(text, ['a']), undefined);
  t.is(formatStreamPosition(['a'], positionOf), '1~AAAAAAAA.1');
  t.deepEqual(parseStreamPosition('1~AAAAAAAA.1', ['a'])!.get('a'), positionOf('a'));
});

test('the union of two positions covers what either covers', (t) => {
  const merged = mergePositions(
    position([[A, 5]]),
    position([
      [A, 3],
      [B, 2],
    ]),
  );
  t.deepEqual(
    merged,
    position([
      [A, 5],
      [B, 2],
    ]),
  );
  t.deepEqual(mergePositions(EMPTY_POSITION, merged), merged);
});

/** Logs started ten minutes apart, newest last. */
const logs = Array.from({ length: 3 * NEWEST_LOGS }, (_, i) => newLogName(1e12 + i * 600_000, `log${i}--`));
/** The position of a reader that has the first `s` entries of each of these logs. */
const upTo = (s: number, names: readonly LogId[]): Position => new Map(names.map((log) => [log, s]));

test('a shortened position names its first log and the newest ones, and logs in between count as read', (t) => {
  // the first log stays, because in the position of a message it is the log with that message
  const short = shortened(upTo(7, logs));
  t.deepEqual([...short.keys()], [logs[0]!, ...logs.slice(-NEWEST_LOGS)]);
  t.deepEqual(parsePosition(formatPosition(short)), short);
  for (const log of logs) t.true(readUpTo(short, log) >= 7);
  t.is(readUpTo(short, newLogName(2e12, 'newer')), 0);
  t.is(shortened(upTo(7, logs.slice(0, NEWEST_LOGS))).size, NEWEST_LOGS, 'few enough logs to name all');
});

test('the random names that 0.1.0 gave its logs never make a log count as read', (t) => {
  for (let seed = 1; seed <= 50; seed++) {
    const hashOf = (i: number): string => createHash('sha256').update(`${seed} ${i}`).digest('base64url');
    // 0.1.0 kept up to 48 logs of a slot
    const old = Array.from({ length: 48 }, (_, i) => hashOf(i).slice(0, 8) as LogId);
    t.is(shortened(upTo(7, old)).size, old.length, `seed ${seed}`);
    t.is(readUpTo(upTo(7, old), logs[0]!), 0, `seed ${seed}`);
    t.is(readUpTo(upTo(7, [...old, ...logs.slice(-NEWEST_LOGS)]), logs[0]!), Number.POSITIVE_INFINITY, `seed ${seed}`);
  }
});

test('positions that name different logs can be compared, intersected and merged', (t) => {
  const newest = upTo(7, logs.slice(-NEWEST_LOGS));
  const older = upTo(7, logs.slice(0, -2));
  t.true(coversPosition(newest, older));
  t.false(coversPosition(older, newest));
  const both = intersectPositions(newest, older);
  for (const log of logs.slice(0, -2)) t.true(readUpTo(both, log) >= 7);
  for (const log of logs.slice(-2)) t.is(readUpTo(both, log), 0);
  t.true(coversPosition(mergePositions(older, newest), upTo(7, logs)));
});

test('the time in the name of a log wraps around after about five years, and newer logs are still recognised', (t) => {
  const fiveYearsMs = 5 * 365 * 86_400_000;
  for (const time of [0, fiveYearsMs / 3, fiveYearsMs, 2 * fiveYearsMs]) {
    const older = newLogName(time, 'aaaaa');
    const newer = newLogName(time + fiveYearsMs / 3, 'aaaaa');
    t.true(isNewerLog(newer, older));
    t.false(isNewerLog(older, newer));
  }
});

test('the refusal of a position says what is wrong with it', (t) => {
  for (const [parse, text, message] of [
    [parsePosition, 'm~abc.1', /belongs to a pattern/],
    [(text: string) => parseStreamPosition(text, ['a', 'b']), 'm~abc', /belongs to a pattern/],
    [parsePlace, 'm~abc.1\n', /a space or a newline/],
    [parsePlace, 'm~abc\r\n', /a space or a newline/],
    [parsePlace, ' m~abc', /a space or a newline/],
    [parsePlace, 'm~abc.', /not written by halod/],
    [parsePlace, '1~AAAAAAAA.1', /begins with m~/],
  ] as const)
    t.throws(() => parse(text), { code: 'bad-position', message }, text);
});
