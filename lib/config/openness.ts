/** Decides whether a node is open, and whether it has the secrets that its way of running needs. */
import { LIMITS } from '../base/limits.js';
import { type NodeOptions, OPTIONS, OptionError } from './options.js';

/** What starts the node: `createNode`, `halod start` or `halod dev`. */
export type Launcher = 'app' | 'start' | 'dev';

const NEEDS_CREDENTIALS = `halod start needs credentials. To create them and start, run:

  openssl rand -hex 32 > key       # for your backends
  openssl rand -hex 32 > secret    # to sign your users' tokens
  halod start --api-key-file key --token-secret-file secret

For an open node on this machine, run halod dev. To let anyone in, add --insecure.`;

export function isLoopback(host: string): boolean {
  if (['localhost', '::1', '[::1]'].includes(host)) return true;
  return /^127(\.\d{1,3}){3}$/.test(host) || /^::ffff:127\./i.test(host);
}

export function usesTokens({ tokenSecret, tokenJwks }: Pick<NodeOptions, 'tokenSecret' | 'tokenJwks'>): boolean {
  return tokenSecret.length > 0 || tokenJwks !== '';
}

/**
 * Whether the node believes what clients say about themselves. A login closes every node, and so does an `anonymous`
 * that keeps anyone out. `authenticates`: the app has passed `authenticate`.
 */
export function isOpen(options: NodeOptions, launcher: Launcher, authenticates = false): boolean {
  if (authenticates || usesTokens(options) || options.authUrl !== '' || (options.anonymous ?? true) !== true)
    return false;
  return options.insecure || launcher === 'dev' || isForTests(options);
}

/** Nobody sets up a proxy for a port that the system picks. */
function isForTests(options: NodeOptions): boolean {
  return options.port === 0 && exposedBy(options) === null;
}

/** The option that lets other machines reach the node, directly or through an advertised proxy; null if none does. */
function exposedBy({ host, advertise, adminPort, adminHost }: NodeOptions): 'host' | 'advertise' | 'adminHost' | null {
  if (!isLoopback(host)) return 'host';
  if (adminPort !== null && !isLoopback(adminHost)) return 'adminHost';
  return advertise !== '' && !isLoopback(new URL(advertise).hostname) ? 'advertise' : null;
}

/** @throws OptionError */
export function checkSecrets(options: NodeOptions, launcher: Launcher): void {
  const exposingOption = exposedBy(options);
  checkLengths(options, exposingOption !== null);
  if (options.insecure) return;
  const hasCredentials = options.apiKey.length > 0 || usesTokens(options) || options.authUrl !== '';
  if (exposingOption !== null) {
    const exposure = `other machines can reach ${options[exposingOption]}`;
    if (launcher === 'dev')
      throw optionError(exposingOption, `${exposure}, but halod dev is only for this one; use halod start`);
    const missing = [
      ...(options.clusterSecret.length === 0 ? ['--cluster-secret'] : []),
      ...(launcher === 'start' && !hasCredentials ? ['--api-key', '--token-secret'] : []),
    ];
    if (missing.length === 0) return;
    const advice = 'openssl rand -hex 32 makes a secret, and --insecure starts without';
    throw optionError(exposingOption, `${exposure}, so you must also set: ${missing.join(', ')}; ${advice}`);
  }
  if (launcher === 'start' && !hasCredentials && !isForTests(options))
    throw new OptionError('credentials', NEEDS_CREDENTIALS);
}

function checkLengths(options: NodeOptions, isExposed: boolean): void {
  const bytesMin = isExposed ? LIMITS.exposedSecretBytesMin : LIMITS.secretBytesMin;
  for (const { key, kind } of OPTIONS) {
    if (kind.type !== 'secrets') continue;
    if ((options[key] as readonly string[]).every((secret) => Buffer.byteLength(secret) >= bytesMin)) continue;
    const condition = isExposed ? ' if other machines can reach the node' : '';
    throw optionError(key, `a secret must have at least ${bytesMin} bytes${condition}; openssl rand -hex 32 makes one`);
  }
}

/** The message begins with the option's name on the command line, such as `auth-url: `. */
export function optionError(key: keyof NodeOptions, problem: string): OptionError {
  const { name } = OPTIONS.find((spec) => spec.key === key)!;
  return new OptionError(key, `${name}: ${problem}`);
}
