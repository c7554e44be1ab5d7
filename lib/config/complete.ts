/**
 * Checks the given options and fills in the defaults, for `createNode` and for the command line. Sizes are in bytes
 * and times in milliseconds; resolve.ts has already converted the texts of the command line.
 */
import { LIMITS } from '../base/limits.js';
import { suggestion } from '../base/nearest.js';
import { readChannelPatterns } from './channel-rules.js';
import type { OptionSpec } from './kinds.js';
import { Networks } from './networks.js';
import { nodeUrlOf } from './node-url.js';
import { DEFAULTS, type GivenOptions, type NodeOptions, OPTIONS, OptionError } from './options.js';
import { readSockets } from './sockets.js';
import { checkSources } from './source-options.js';
import { readValue } from './values.js';

/**
 * `appIdentifiesClients`: the node is embedded in an app that says who clients are, so it needs no API key or tokens.
 * `otherNames`: options that the caller reads itself, which are suggested for a misspelled name too.
 * @throws OptionError for an unknown name, an invalid value, or values that contradict each other
 */
export function completeOptions(
  given: GivenOptions,
  appIdentifiesClients = false,
  otherNames: readonly string[] = [],
): NodeOptions {
  const complete: Record<string, unknown> = { ...DEFAULTS };
  const { historyAge, ...others } = given;
  for (const [key, value] of Object.entries(others)) {
    if (value === undefined || (value === null && DEFAULTS[key as keyof NodeOptions] === null)) continue;
    const spec = OPTIONS.find((candidate) => candidate.key === key);
    if (!spec) {
      const names = [...OPTIONS.map((known) => known.key), ...otherNames];
      const help = key === 'keyAge' ? `; it belongs in a rule: channels: { '*': { keyAge } }` : suggestion(key, names);
      throw new OptionError(key, `unknown option ${key}${help}`);
    }
    // '' means no secret, like an unset variable. An embedded node refuses '', because it could leave the node open.
    if (value === '' && spec.kind.type === 'secrets' && !appIdentifiesClients) continue;
    complete[key] = checkValue(spec, value);
  }
  if (historyAge !== undefined) {
    if (given.historyAgeMs !== undefined)
      throw new OptionError('historyAge', 'historyAge: given twice, also as historyAgeMs');
    complete['historyAgeMs'] = readValue(OPTIONS.find(({ key }) => key === 'historyAgeMs')!, historyAge, 'historyAge');
  }
  // `acks` must not exceed `copies`, so lower its default if there are fewer copies
  if (given.acks === undefined) complete['acks'] = Math.min(DEFAULTS.acks, complete['copies'] as number);
  if (complete['advertise'] !== '') complete['advertise'] = readAdvertise(complete['advertise'] as string);
  const options = complete as unknown as NodeOptions;
  checkCombinations(options, appIdentifiesClients);
  return options;
}

export function isLoopback(host: string): boolean {
  if (['localhost', '::1', '[::1]'].includes(host)) return true;
  return /^127(\.\d{1,3}){3}$/.test(host) || /^::ffff:127\./i.test(host);
}

/** The options that a node must have if other machines can reach it, but that are not set. */
export function missingSecurity(options: NodeOptions, appIdentifiesClients = false): string[] {
  const missing: string[] = [];
  if (options.clusterSecret.length === 0) missing.push('--cluster-secret');
  if (appIdentifiesClients) return missing;
  if (options.apiKey.length === 0) missing.push('--api-key');
  if (!usesTokens(options) && options.authUrl === '') missing.push('--token-secret, --token-jwks or --auth-url');
  return missing;
}

export function usesTokens({ tokenSecret, tokenJwks }: Pick<NodeOptions, 'tokenSecret' | 'tokenJwks'>): boolean {
  return tokenSecret.length > 0 || tokenJwks !== '';
}

/** The option that lets other machines reach the node, directly or through an advertised proxy; null if none does. */
function exposedBy({ host, advertise, adminPort, adminHost }: NodeOptions): 'host' | 'advertise' | 'adminHost' | null {
  if (!isLoopback(host)) return 'host';
  if (adminPort !== null && !isLoopback(adminHost)) return 'adminHost';
  return advertise !== '' && !isLoopback(new URL(advertise).hostname) ? 'advertise' : null;
}

function checkValue(spec: OptionSpec, value: unknown): unknown {
  const { kind, key } = spec;
  if (kind.type !== 'duration') return readValue(spec, value, key);
  // Durations arrive here in milliseconds, but readValue would take a number without a unit as seconds.
  if (typeof value === 'number' && Number.isSafeInteger(value) && value >= kind.minMs && value <= kind.maxMs)
    return value;
  const expected = `a number of milliseconds from ${kind.minMs} to ${kind.maxMs}`;
  throw new OptionError(key, `${key}: ${JSON.stringify(value)} is not ${expected}`);
}

function checkCombinations(options: NodeOptions, appIdentifiesClients: boolean): void {
  if (options.acks > options.copies) {
    throw new OptionError('acks', `acks: ${options.acks} must not exceed copies (${options.copies})`);
  }
  if (options.cluster === '') throw new OptionError('cluster', 'cluster: the name must not be empty');
  if (options.host === '') throw new OptionError('host', 'host: the address must not be empty');
  if (options.fsync === 'always' && options.data === '')
    throw new OptionError('fsync', 'fsync: always needs --data, because without it nothing is written to disk');
  for (const seed of options.seeds) checkSeed(seed);
  for (const origin of options.origins) checkOrigin(origin);
  checkNetworks(options.trustProxy);
  if (options.tokenJwks !== '') checkKeySet(options);
  readChannelPatterns(options.channels);
  readSockets(options.sockets);
  checkSources(options.sources);
  checkEvents(options);
  checkTls(options);
  checkAppUrls(options);
  checkExposure(options, appIdentifiesClients);
}

function isHttp(url: string): boolean {
  return URL.canParse(url) && /^https?:$/.test(new URL(url).protocol);
}

function checkAppUrls({ authUrl, publishUrl }: NodeOptions): void {
  if (authUrl !== '' && !isHttp(authUrl))
    throw new OptionError('authUrl', `auth-url: ${authUrl} is not an http or https address`);
  if (publishUrl !== '' && !isHttp(publishUrl))
    throw new OptionError('publishUrl', `publish-url: ${publishUrl} is not an http or https address`);
}

function checkEvents({ eventsUrl, eventsSecret }: NodeOptions): void {
  if (eventsUrl === '') return;
  if (!isHttp(eventsUrl))
    throw new OptionError('eventsUrl', `events-url: ${eventsUrl} is not an http or https address`);
  if (eventsSecret.length === 0) {
    throw new OptionError(
      'eventsUrl',
      'events-url: --events-secret must be set as well; it signs the events, so that the app can verify them',
    );
  }
}

function checkTls({ tlsCert, tlsKey, tlsCa, mutualTls }: NodeOptions): void {
  if ((tlsCert === '') !== (tlsKey === '')) {
    throw new OptionError('tlsCert', 'tls-cert: --tls-cert and --tls-key must be set together');
  }
  if (mutualTls && (tlsCert === '' || tlsCa === '')) {
    throw new OptionError('mutualTls', 'mutual-tls: --tls-cert, --tls-key and --tls-ca must be set as well');
  }
}

/** Requires an audience and an issuer, because anyone can get a token for some other application from a public issuer. */
function checkKeySet({ tokenAudience, tokenIssuer }: NodeOptions): void {
  if (tokenAudience.length > 0 && tokenIssuer !== '') return;
  const missing = [
    ...(tokenAudience.length === 0 ? ['--token-audience'] : []),
    ...(tokenIssuer === '' ? ['--token-issuer'] : []),
  ];
  throw new OptionError(
    'tokenJwks',
    `token-jwks: ${missing.join(' and ')} must be set as well, or tokens that the issuer made for other applications are accepted`,
  );
}

function checkExposure(options: NodeOptions, appIdentifiesClients: boolean): void {
  const exposingOption = exposedBy(options);
  const bytesMin = exposingOption === null ? LIMITS.secretBytesMin : LIMITS.exposedSecretBytesMin;
  for (const { key, name, kind } of OPTIONS) {
    if (kind.type !== 'secrets') continue;
    const isShort = (options[key] as readonly string[]).some((secret) => Buffer.byteLength(secret) < bytesMin);
    if (isShort) {
      const condition = exposingOption === null ? '' : ' if other machines can reach the node';
      throw new OptionError(
        key,
        `${name}: a secret must have at least ${bytesMin} bytes${condition}; openssl rand -hex 32 makes one`,
      );
    }
  }
  const missing = missingSecurity(options, appIdentifiesClients);
  if (exposingOption === null || options.insecure || missing.length === 0) return;
  const { name } = OPTIONS.find(({ key }) => key === exposingOption)!;
  throw new OptionError(
    exposingOption,
    `${name}: other machines can reach ${options[exposingOption]}, so you must also set: ${missing.join(', ')}; --insecure starts without them`,
  );
}

function checkSeed(text: string): void {
  try {
    nodeUrlOf(text);
  } catch (error) {
    throw new OptionError('seeds', `seed: ${(error as Error).message}, such as 10.0.0.5:7400`);
  }
}

function checkOrigin(text: string): void {
  if (text === '*' || text === 'null' || /^[a-z][a-z0-9+.-]*:\/\/[^/?#\s]+\/?$/i.test(text)) return;
  throw new OptionError(
    'origins',
    `origin: "${text}" is not an origin such as https://example.com or https://*.example.com`,
  );
}

function checkNetworks(networks: readonly string[]): void {
  try {
    new Networks(networks);
  } catch (error) {
    throw new OptionError('trustProxy', `trust-proxy: ${(error as Error).message}, such as 10.0.0.0/8`);
  }
}

/** The URL goes into headers and to other nodes, so one with spaces or characters beyond ASCII is written in its standard form. */
function readAdvertise(text: string): string {
  const url = isHttp(text) ? new URL(text) : undefined;
  if (url === undefined || /[?#]/.test(text) || url.username !== '' || url.password !== '') {
    throw new OptionError('advertise', `advertise: "${text}" is not a URL such as http://10.0.0.5:7400`);
  }
  const written = /^https?:\/\/[\w.:/[\]%~-]+$/.test(text) ? text : url.href;
  if (written.length <= LIMITS.urlBytesMax) return written;
  throw new OptionError('advertise', `advertise: the URL must have at most ${LIMITS.urlBytesMax} characters`);
}
