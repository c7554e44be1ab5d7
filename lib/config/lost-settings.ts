/**
 * Finds settings that keep clients out, and that were meant for a node but have not reached it. These are warnings,
 * because a program may leave a setting empty on purpose. `anonymous: false` is what keeps such a node closed.
 */
import { meantName } from '../base/misspelling.js';
import type { Environment } from './environment.js';
import { environmentName, type GivenOptions, type NodeOptions, OPTIONS } from './options.js';

type Key = keyof NodeOptions;

/** In an app's server, a node without these secrets refuses what needs them, so their loss opens nothing there. */
const SECRETS_OF_OWN_PORT: readonly Key[] = ['apiKey', 'clusterSecret'];
const TOKEN_KEYS: readonly Key[] = ['tokenSecret', 'tokenJwks'];
const TOKEN_CHECKS: readonly Key[] = ['tokenAudience', 'tokenIssuer', 'tokenRequireChannels'];
const OTHERS: readonly Key[] = ['anonymous', 'authUrl', 'publishUrl', 'origins', 'mutualTls', 'adminPort'];

export function protectingOptions(isInAppServer: boolean): typeof OPTIONS {
  const keys = [...(isInAppServer ? [] : SECRETS_OF_OWN_PORT), ...TOKEN_KEYS, ...TOKEN_CHECKS, ...OTHERS];
  return OPTIONS.filter(({ key }) => keys.includes(key));
}

/** Whether this is what a missing variable turns into. */
function isBlank(value: unknown): boolean {
  return value === undefined || value === '' || (Array.isArray(value) && value.length === 0);
}

/** Whether one of the `protectingOptions` is switched on. */
export function protects(given: GivenOptions, key: Key): boolean {
  const value = given[key];
  return key === 'anonymous' ? value === false : !isBlank(value) && value !== null && value !== false;
}

export interface SettingSources {
  readonly environment: Environment;
  readonly readsEnvironment: boolean;
  readonly isInAppServer: boolean;
}

/** A warning for each setting that seems lost. `given` includes what was read from the environment. */
export function* lostSettings(given: GivenOptions, sources: SettingSources): Generator<string> {
  const hasTokens = TOKEN_KEYS.some((key) => protects(given, key));
  for (const { key, name } of protectingOptions(sources.isInAppServer)) {
    if (!hasTokens && TOKEN_CHECKS.includes(key) && protects(given, key))
      yield `--${name} has no effect, because this node has neither --token-secret nor --token-jwks`;
    if (!isBlank(given[key])) continue;
    const cause =
      key in given ? 'it has no value; give it one, or leave it out' : causeOfLoss(environmentName(name), sources);
    if (cause !== undefined) yield `this node runs without the option --${name}, because ${cause}`;
  }
  const cause = causeOfLoss('HALOD_CONFIG', sources);
  if (cause !== undefined) yield `this node may lack its config file, because ${cause}`;
}

/** Undefined unless the environment suggests that the node should have got this variable. */
function causeOfLoss(variable: string, { environment, readsEnvironment }: SettingSources): string | undefined {
  for (const meant of [variable, `${variable}_FILE`]) {
    const value = environment[meant]?.trim();
    if (value === undefined) continue;
    if (readsEnvironment) return value === '' ? `${meant} is empty; give it a value, or remove it` : undefined;
    if (value !== '') return `it ignores ${meant}; add \`env: true\`, or \`env: false\` if that is right`;
  }
  if (!readsEnvironment) return undefined;
  // as after `echo … >> .env`, if the file did not end with a line break
  const assignment = new RegExp(`${variable}(?:_FILE)?=`);
  for (const [name, value = ''] of Object.entries(environment)) {
    if (isMisspelling(name, variable)) return `it ignores ${JSON.stringify(name)}; write ${variable}`;
    if (assignment.test(value)) return `${variable} is part of the value of ${name}; put it on a line of its own`;
  }
  return undefined;
}

/** A mistake after `HALOD_` is an error already, so only the prefix, the case and the separators are left. */
function isMisspelling(name: string, variable: string): boolean {
  const [, prefix = '', rest] = /^(?:SET |\$ENV:)?([A-Z]+)[_.-](.*?)(?:_FILE)?$/.exec(name.toUpperCase()) ?? [];
  return `HALOD_${rest?.replace(/[.-]/g, '_')}` === variable && meantName(prefix, ['HALOD']) !== undefined;
}
