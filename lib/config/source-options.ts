/** Checks the option `sources`. */
import { suggestion } from '../base/nearest.js';
import { duration, SECOND, YEAR } from './kinds.js';
import { OptionError } from './options.js';
import type { SourceOptions } from './source.js';
import { parseSourceUrl } from './source-url.js';
import { readValue } from './values.js';

const NAME = /^[\w.-]{1,48}$/;
const CHANNEL_TEMPLATE = /^(?:[^{}\p{Cc}]|\{[^{}\p{Cc}]+\}){1,255}$/u;

/** No error shows a URL, because it may contain a password. @throws OptionError */
export function checkSources(sources: readonly SourceOptions[]): void {
  const names = new Set<string>();
  for (const [index, source] of sources.entries()) {
    const given = (source ?? {}) as unknown as Readonly<Record<string, unknown>>;
    const { name } = given;
    if (typeof name !== 'string' || !NAME.test(name)) {
      const rule = 'name must have 1 to 48 letters, digits, dots, dashes or underscores';
      throw new OptionError('sources', `sources: no. ${index + 1}: ${rule}`);
    }
    const problem = names.has(name) ? 'another source has the same name' : problemOf(given);
    if (problem !== null) throw new OptionError('sources', `sources: ${name}: ${problem}`);
    deleteAfterMsOf(source);
    names.add(name);
  }
}

/** @throws OptionError */
export function deleteAfterMsOf(source: SourceOptions): number | undefined {
  if (!('deleteAfter' in source) || source.deleteAfter === undefined) return undefined;
  try {
    return readValue({ kind: duration(SECOND, YEAR) }, source.deleteAfter, 'deleteAfter') as number;
  } catch (error) {
    throw new OptionError('sources', `sources: ${source.name}: ${(error as Error).message}`);
  }
}

function problemOf(source: Readonly<Record<string, unknown>>): string | null {
  const { channel, url, read, start, deleteAfter } = source;
  if (typeof read === 'function') {
    if (start === 'now' || deleteAfter !== undefined)
      return 'start and deleteAfter need a url; with read, your function decides where to begin and what to delete';
  } else {
    let key: string;
    try {
      key = parseSourceUrl(url).key;
    } catch (error) {
      return (error as Error).message;
    }
    if (typeof source[key] !== 'string' || source[key] === '') return `${key} must say which ${key} to read`;
    const keys = ['name', 'channel', 'url', key, 'start', 'deleteAfter'];
    const unknown = Object.keys(source).find((given) => !keys.includes(given));
    if (unknown !== undefined) return `unknown option ${unknown}${suggestion(unknown, keys)}`;
    if (start !== undefined && start !== 'beginning' && start !== 'now') return 'start must be "beginning" or "now"';
    if (deleteAfter !== undefined && key !== 'table')
      return `deleteAfter is only for PostgreSQL; ${key === 'stream' ? 'trim the stream with MAXLEN or MINID' : "set the topic's retention"} instead`;
  }
  return typeof channel === 'string' && CHANNEL_TEMPLATE.test(channel)
    ? null
    : 'channel must be the name of a channel, which may contain fields, such as orders:{customer}';
}
