/** The option `channels`: other history limits, or no presence, for channels whose names match a pattern. */
import { LIMITS } from '../base/limits.js';
import { suggestion } from '../base/nearest.js';
import { narrowestFirst } from '../wire/channel-settings.js';
import { duration, flag, integer, KiB, MiB, type OptionKind, SECOND, YEAR } from './kinds.js';
import { type ChannelPatterns, OptionError, type StandardSchema } from './options.js';
import { readValue } from './values.js';

/** Checked `ChannelOptions`, with sizes and times as numbers. */
export interface ParsedChannelOptions {
  readonly pattern: string;
  readonly history?: number;
  readonly historyBytes?: number;
  /** Milliseconds. */
  readonly historyAge?: number;
  readonly keys?: number;
  /** Milliseconds. */
  readonly keyAge?: number;
  readonly presence?: boolean;
  readonly schema?: StandardSchema;
}

const KINDS: Readonly<Record<string, OptionKind>> = {
  history: integer(0, 1_000_000),
  historyBytes: { type: 'bytes', min: KiB, max: 1_024 * MiB },
  historyAge: duration(SECOND, YEAR),
  historyAgeMs: integer(SECOND, YEAR),
  keys: integer(0, LIMITS.keysMax),
  keyAge: duration(SECOND, YEAR),
  presence: flag,
};

/** Returns the narrowest rule first, as `settingOf` needs it. @throws OptionError */
export function readChannelPatterns(patterns: ChannelPatterns): ParsedChannelOptions[] {
  const entries = Object.entries(patterns);
  if (entries.length > LIMITS.channelRulesMax)
    throw new OptionError('channels', `channels: more than ${LIMITS.channelRulesMax} patterns`);
  const rules = entries.map(([pattern, options]): ParsedChannelOptions => {
    const where = `channels, ${JSON.stringify(pattern.slice(0, 50))}`;
    const invalid = (problem: string): OptionError => new OptionError('channels', `${where}: ${problem}`);
    if ('~standard' in Object(options)) throw invalid('a schema must be given as { schema: … }');
    if (typeof options !== 'object' || options === null || Array.isArray(options))
      throw invalid('must be an object such as {"history": 100}');
    const parsed: Record<string, unknown> = {};
    for (const [name, value] of Object.entries(options)) {
      if (name === 'schema') {
        parsed[name] = value;
        if (typeof (value as Partial<StandardSchema> | null)?.['~standard']?.validate === 'function') continue;
        throw invalid('schema must be a Standard Schema, such as one of zod or valibot');
      }
      // in config files the name is `history-age`, like that of the option for all channels
      const key = name.replace(/-(\w)/g, (_, letter: string) => letter.toUpperCase());
      const kind = Object.hasOwn(KINDS, key) ? KINDS[key] : undefined;
      if (kind === undefined)
        throw invalid(`unknown option ${name}${suggestion(name, [...Object.keys(KINDS), 'schema'])}`);
      const field = key === 'historyAgeMs' ? 'historyAge' : key;
      if (field in parsed) throw invalid(`${field} is given twice`);
      parsed[field] = readValue({ kind }, value, `${where}, ${name}`);
    }
    return { pattern, ...parsed };
  });
  return rules.sort(narrowestFirst);
}
