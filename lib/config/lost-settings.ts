/**
 * Stops the start if a setting is present but blank, as after a missing variable or import, and the node would let in more
 * without it. Most lost settings need no check, because the node then stays closed.
 */
import type { Environment } from './environment.js';
import { usesTokens } from './openness.js';
import { environmentName, type NodeOptions, OPTIONS, OptionError } from './options.js';

/** These narrow what other settings allow. */
const NARROWING = [
  'use',
  'authorize',
  'onPublish',
  'channels',
  'authUrl',
  'publishUrl',
  'mutualTls',
  'adminPort',
] as const;
/** These narrow what tokens allow. Without tokens, `origins` only widens. */
const TOKEN_CHECKS = ['tokenAudience', 'tokenIssuer', 'tokenRequireChannels', 'origins'] as const;
/** Without these, an open node stays open, and `anonymous: true` opens all shared channels to all. */
const LOGINS = ['authenticate', 'tokenSecret', 'tokenJwks'] as const;

/** The options and hooks that keep clients or their messages out. For each of them, `false` means none. */
export const PROTECTIONS = [...NARROWING, ...TOKEN_CHECKS, ...LOGINS, 'apiKey'] as const;

type Protection = (typeof PROTECTIONS)[number];

export function isProtection(key: string): key is Protection {
  return PROTECTIONS.includes(key as Protection);
}

/** Whether this is what a missing variable turns into. */
export function isBlank(value: unknown): boolean {
  return value === undefined || value === '' || (Array.isArray(value) && value.length === 0);
}

export interface SettingSources {
  /** The options and hooks as they were passed, with those that were read from the environment. */
  readonly given: object;
  /** Empty if the node does not read it. */
  readonly environment: Environment;
  readonly isOpen: boolean;
}

/** @throws OptionError */
export function checkNoneLost(options: NodeOptions, { given, environment, isOpen }: SettingSources): void {
  const needed = [
    ...NARROWING,
    ...(usesTokens(options) ? TOKEN_CHECKS : []),
    ...(isOpen || options.anonymous === true ? LOGINS : []),
    ...(isOpen ? ['apiKey', 'anonymous'] : []),
  ];
  for (const key of needed) {
    const spec = OPTIONS.find((each) => each.key === key);
    const value = (given as Record<string, unknown>)[key];
    // `null` is the default of some options, but a hook has no default
    if (!isBlank(value) && (value !== null || spec !== undefined)) continue;
    const variable = environmentName(spec?.name ?? key);
    const problem = 'is empty, and the node would let in more without it; give it a value, or false for none';
    if (key in given) throw new OptionError(key, `${spec?.name ?? key}: ${problem}`);
    if (environment[variable] !== undefined) throw new OptionError(variable, `${variable}: ${problem}`);
  }
}
