/**
 * Reads the values of options from text (flags, environment), JSON or `createNode`. An invalid value is an error that says
 * what is valid; nothing is guessed.
 */

import { LIMITS } from '../base/limits.js';
import type { OptionKind, OptionSpec } from './kinds.js';
import { checkIsSecret } from './not-secret.js';
import { OptionError } from './option-error.js';

/** The factor of each unit, by its spellings, which `|` separates. The empty spelling is for a number without a unit. */
function unitsOf(factors: Readonly<Record<string, number>>): ReadonlyMap<string, number> {
  return new Map(Object.entries(factors).flatMap(([names, factor]) => names.split('|').map((name) => [name, factor])));
}

/** `kb` is 1,000 as in SI; `k` alone means `kib`. */
const BYTE_UNITS = unitsOf({
  '|b|byte|bytes': 1,
  'k|ki|kib': 1_024,
  kb: 1_000,
  'm|mi|mib': 1_024 ** 2,
  mb: 1_000_000,
  'g|gi|gib': 1_024 ** 3,
  gb: 1_000_000_000,
});

const TIME_UNITS_MS = unitsOf({
  'ms|msec|millisecond|milliseconds': 1,
  '|s|sec|secs|second|seconds': 1_000,
  'm|min|mins|minute|minutes': 60_000,
  'h|hr|hrs|hour|hours': 3_600_000,
  'd|day|days': 86_400_000,
  'w|week|weeks': 604_800_000,
});

const CONTROL_CHARACTER = /\p{Cc}/u;

/**
 * Converts a value to the form that `NodeOptions` uses. `raw` is text (flag, environment) or any JSON value.
 * @throws OptionError that begins with `source`, the option as the user wrote it
 */
export function readValue(spec: Pick<OptionSpec, 'kind'>, raw: unknown, source: string): unknown {
  const { kind } = spec;
  const fail = (expected = describeKind(kind)): never => {
    const isSecret = kind.type === 'secrets' || kind.type === 'sources';
    const shown = (): string => (typeof raw === 'string' ? `"${raw}"` : JSON.stringify(raw));
    throw new OptionError(source, `${source}: ${isSecret ? 'its value' : shown()} is not ${expected}`);
  };
  switch (kind.type) {
    case 'flag':
      return readFlag(raw) ?? fail();
    case 'flag-or-list':
      return readFlag(raw) ?? readList(raw, kind.itemsMax) ?? fail();
    case 'integer': {
      const n = readNumber(raw);
      if (n === undefined || !Number.isSafeInteger(n) || n < kind.min || n > kind.max) return fail();
      if (kind.powerOfTwo && (n & (n - 1)) !== 0) return fail();
      return n;
    }
    case 'bytes': {
      const n = readQuantity(raw, BYTE_UNITS);
      return n !== undefined && n >= kind.min && n <= kind.max ? n : fail();
    }
    case 'duration': {
      if (kind.orNever && (raw === false || raw === 'false')) return false;
      if (typeof raw === 'string' && /\d\s*M(?![a-zA-Z])/.test(raw))
        return fail('clear: write 1m for a minute, or 30d for a month');
      const ms = readDuration(raw);
      return ms !== undefined && ms >= kind.minMs && ms <= kind.maxMs ? ms : fail();
    }
    case 'choice':
      return kind.choices.find((choice) => typeof raw === 'string' && choice === raw.toLowerCase()) ?? fail();
    case 'text':
      if (kind.orNone && (raw === false || raw === 'false')) return false;
      return isText(raw, kind.bytesMax) ? raw : fail();
    case 'list':
      return readList(raw, kind.itemsMax) ?? fail();
    case 'channels': {
      const value = typeof raw === 'string' ? tryParseJson(raw) : raw;
      return typeof value === 'object' && value !== null && !Array.isArray(value) ? value : fail();
    }
    case 'sources': {
      const value = typeof raw === 'string' ? tryParseJson(raw) : raw;
      return Array.isArray(value) ? value : fail();
    }
    case 'secrets': {
      const given: unknown = typeof raw === 'string' ? [raw] : raw;
      if (!Array.isArray(given)) return fail();
      const items = given.flatMap((item) => (typeof item === 'string' ? secretsIn(item) : [item]));
      for (const item of items) if (typeof item === 'string') checkIsSecret(item, source);
      if (items.length > LIMITS.secretsMax) return fail();
      if (items.includes(''))
        throw new OptionError(source, `${source}: the secret is empty; leave the option out to use none`);
      return items.every((item) => isText(item, LIMITS.secretBytesMax)) ? items : fail();
    }
  }
}

/** Splits a text into secrets, one per line. A secret may contain commas. Only blank lines give `['']`, an empty secret. */
export function secretsIn(text: string): string[] {
  if (!text.includes('\n')) return [text];
  const lines = text.split('\n').flatMap((line) => line.trim() || []);
  return lines.length === 0 ? [''] : lines;
}

/** Drops empty items, as after a trailing comma. A list without any item becomes `['']`, which the caller refuses. */
function splitList(text: string): string[] {
  const items = text.split(/[,\n]/).filter((item) => item.trim() !== '');
  return items.length === 0 ? [''] : items;
}

function tryParseJson(json: string): unknown {
  try {
    return JSON.parse(json);
  } catch {
    return undefined;
  }
}

function isText(item: unknown, bytesMax: number): boolean {
  return typeof item === 'string' && Buffer.byteLength(item) <= bytesMax && !CONTROL_CHARACTER.test(item);
}

/** Describes valid values for error messages, such as "a whole number from 0 to 65535". */
function describeKind(kind: OptionKind): string {
  switch (kind.type) {
    case 'flag':
      return 'true or false';
    case 'integer':
      return `a ${kind.powerOfTwo ? 'power of two' : 'whole number'} from ${kind.min} to ${kind.max}`;
    case 'bytes':
      return `a size from ${formatBytes(kind.min)} to ${formatBytes(kind.max)}`;
    case 'duration':
      return `a time from ${formatDuration(kind.minMs)} to ${formatDuration(kind.maxMs)}${kind.orNever ? ', or false for never' : ''}`;
    case 'choice':
      return `one of ${kind.choices.join(', ')}`;
    case 'text':
      return `a text of at most ${kind.bytesMax} bytes without control characters${kind.orNone ? ', or false for none' : ''}`;
    case 'flag-or-list':
      return `true, false, or a list of at most ${kind.itemsMax} texts, none of them empty`;
    case 'list':
      return `a list of at most ${kind.itemsMax} texts, none of them empty`;
    case 'channels':
      return 'an object of patterns, such as {"typing:*": {"history": 0}}';
    case 'sources':
      return 'a list such as [{"name": "orders", "url": "redis://127.0.0.1", "stream": "orders", "channel": "orders"}]';
    case 'secrets':
      return `1 to ${LIMITS.secretsMax} secrets of at most ${LIMITS.secretBytesMax} bytes without control characters`;
  }
}

export function formatBytes(bytes: number): string {
  return inLargestUnit(bytes, { GiB: 1_024 ** 3, MiB: 1_024 ** 2, MB: 1_000_000, KiB: 1_024 }) ?? `${bytes}B`;
}

export function formatDuration(ms: number): string {
  return inLargestUnit(ms, { d: 86_400_000, h: 3_600_000, m: 60_000, s: 1_000 }) ?? (ms === 0 ? '0s' : `${ms}ms`);
}

/** Uses the first unit that divides the value evenly; undefined if none does. */
function inLargestUnit(value: number, sizes: Readonly<Record<string, number>>): string | undefined {
  const found = Object.entries(sizes).find(([, size]) => value >= size && value % size === 0);
  return found && `${value / found[1]}${found[0]}`;
}

function readFlag(raw: unknown): boolean | undefined {
  if (typeof raw === 'boolean') return raw;
  if (typeof raw !== 'string') return undefined;
  if (/^(?:true|1|yes|on)$/i.test(raw)) return true;
  return /^(?:false|0|no|off)$/i.test(raw) ? false : undefined;
}

function readList(raw: unknown, itemsMax: number): string[] | undefined {
  const items = typeof raw === 'string' ? splitList(raw) : raw;
  if (!Array.isArray(items) || items.length > itemsMax) return undefined;
  const texts = items.map((item) => (typeof item === 'string' ? item.trim() : ''));
  return texts.every((item) => item !== '' && !CONTROL_CHARACTER.test(item)) ? texts : undefined;
}

function readNumber(raw: unknown): number | undefined {
  if (typeof raw === 'number') return raw;
  return typeof raw === 'string' && /^\d{1,15}$/.test(raw) ? Number(raw) : undefined;
}

/** Reads `30s` or `1.5 MiB`. The unit `''` applies to numbers and to text without a unit. */
function readQuantity(raw: unknown, units: ReadonlyMap<string, number>): number | undefined {
  const match = /^(\d{1,12}(?:\.\d{1,3})?)\s*([a-z]*)$/i.exec(String(raw).trim());
  if (!match || (typeof raw !== 'number' && typeof raw !== 'string')) return undefined;
  const factor = units.get(match[2]!.toLowerCase()) ?? Number.NaN;
  // "1.024 bytes" is refused instead of rounded, because the dot probably separates thousands
  const value = factor === 1 ? Number(match[1]) : Math.round(Number(match[1]) * factor);
  return Number.isSafeInteger(value) ? value : undefined;
}

/** Also reads sums such as `1h30m`, in which each part has a unit. */
function readDuration(raw: unknown): number | undefined {
  const parts = typeof raw === 'string' && /[a-z]\s*$/i.test(raw) ? raw.split(/(?<=[a-z])\s*(?=\d)/i) : [raw];
  const sum = parts.reduce<number>((ms, part) => ms + (readQuantity(part, TIME_UNITS_MS) ?? Number.NaN), 0);
  return Number.isNaN(sum) ? undefined : sum;
}
