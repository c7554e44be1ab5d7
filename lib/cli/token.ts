/** `halod token`: creates a JWT (HS256) for nodes with the same --token-secret. */
import { decodeJwt } from 'jose';
import { DEFAULTS } from '../config/options.js';
import { readSecretsFile } from '../config/typed.js';
import { secretsIn } from '../config/values.js';
import { createToken } from '../node/access/auth/create-token.js';
import { checkArgument, readDurationMs } from './arguments.js';
import { UsageError } from './failure.js';
import { note, printJson, printLine } from './output.js';

interface TokenOptions {
  readonly user: string;
  readonly tokenSecret?: string;
  readonly tokenSecretFile?: string;
  /** Like the option of the nodes, a list separated by commas. The token gets the first item. */
  readonly tokenAudience?: string;
  readonly tokenIssuer?: string;
  readonly expires: string;
  /** Patterns of channels that the token may subscribe to. Not the claim `sub`, which names the user. */
  readonly sub: readonly string[];
  /** Patterns of channels that it may publish to. */
  readonly pub: readonly string[];
  readonly socket: readonly string[];
  readonly json?: true;
}

export async function runToken(options: TokenOptions): Promise<void> {
  const { user } = options;
  if (user === '') throw new UsageError('--user must not be empty');
  checkArgument('user', user, '--user');
  const secret = await readSecret(options);
  const validMs = readDurationMs('--expires', options.expires);
  if (validMs > DEFAULTS.tokenLifetimeMs) {
    note('nodes accept a token for one year at most, so this one expires then');
  }
  const restricted = options.sub.length + options.pub.length > 0;
  const token = await createToken({
    user,
    secret,
    expires: Math.min(validMs, DEFAULTS.tokenLifetimeMs) / 1_000,
    ...(restricted ? { channels: { sub: options.sub, pub: options.pub } } : {}),
    ...(options.socket.length > 0 ? { sockets: options.socket } : {}),
    ...(options.tokenAudience ? { audience: options.tokenAudience.split(',')[0]!.trim() } : {}),
    ...(options.tokenIssuer ? { issuer: options.tokenIssuer } : {}),
  });
  const { sub: _user, iat: _issued, exp: expires, ...claims } = decodeJwt(token);
  if (options.json) printJson({ token, user, expires, ...claims });
  else printLine(token);
}

async function readSecret(options: TokenOptions): Promise<string> {
  if (options.tokenSecret !== undefined && options.tokenSecretFile !== undefined) {
    throw new UsageError('--token-secret and --token-secret-file cannot be used together');
  }
  if (options.tokenSecret) return secretsIn(options.tokenSecret)[0]!;
  if (!options.tokenSecretFile)
    throw new UsageError('--token-secret or --token-secret-file is missing; use the same secret as the nodes');
  return (await readSecretsFile(options.tokenSecretFile, '--token-secret-file'))[0]!;
}
