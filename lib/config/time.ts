/** Reads a point in time. Only forms that mean the same in every country and time zone are accepted. */
import { HalodError } from '../base/errors.js';
import { YEAR } from './kinds.js';

/** September 2001. A smaller number is more likely a duration, or a date such as 20261225. */
const SECONDS_MIN = 1_000_000_000;
/** Smaller numbers are seconds: as milliseconds they would lie before March 1973. */
const MILLISECONDS_MIN = 100_000_000_000;

const ISO = /^(\d{4}-\d\d-\d\d)(?:[T ](\d\d:\d\d(?::\d\d(?:\.\d+)?)?) ?(Z|UTC|[+-]\d\d(?::?\d\d)?)?)?$/i;
/** The formats of HTTP headers and of `Date.prototype.toString`. */
const WITH_MONTH_NAME =
  /^\w{3},? (?:\d\d? [a-z]{3}|[a-z]{3} \d\d?) \d{4} \d\d:\d\d:\d\d (?:GMT|(?:GMT)?[+-]\d{4})(?: \(.*\))?$/i;

/**
 * Returns milliseconds since 1970, at most a year after `now`. A date without a time is its beginning in UTC.
 * @throws HalodError `bad-request`, which begins with `name`
 */
export function readTime(value: unknown, name: string, now: number): number {
  const ms = millisecondsOf(typeof value === 'string' ? value.trim() : value, name);
  if (ms >= SECONDS_MIN * 1_000 && ms <= now + YEAR) return Math.floor(ms);
  throw new HalodError(
    'bad-request',
    `${name} must be a time from 2002 to a year from now, such as 2026-12-31T12:00Z or 2026-12-31, or seconds since 1970`,
  );
}

/** NaN if the value is not a time. */
function millisecondsOf(value: unknown, name: string): number {
  if (value instanceof Date) return value.getTime();
  if (typeof value === 'number') return value < MILLISECONDS_MIN ? value * 1_000 : value;
  if (typeof value !== 'string') return Number.NaN;
  if (/^\d+(?:\.\d+)?$/.test(value)) return millisecondsOf(Number(value), name);
  if (WITH_MONTH_NAME.test(value)) return Date.parse(value);
  const [, date, time, zone] = ISO.exec(value) ?? [];
  // Date.parse takes 30 February for a day in March
  if (date === undefined || new Date(date).toJSON()?.slice(0, 10) !== date) return Number.NaN;
  if (time === undefined) return Date.parse(date);
  if (zone === undefined) {
    throw new HalodError(
      'bad-request',
      `${name} needs a time zone: ${date}T${time}Z is UTC, and ${date}T${time}+01:00 an hour east of it`,
    );
  }
  const offset = /^[+-]/.test(zone) ? `${zone.slice(0, 3)}:${zone.slice(3).replace(':', '') || '00'}` : 'Z';
  return Date.parse(`${date}T${time}${offset}`);
}
