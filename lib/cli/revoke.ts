/** `halod disconnect`, `halod kick` and `halod revoke`: end a user's connections or access, on all nodes of a cluster. */

import { readTime } from '../config/time.js';
import { ALL_USERS, reachesIntoFuture } from '../core/clients/access/revocations.js';
import { describeLockout, type RevokeResult } from '../node/access/auth/revoker.js';
import { checkArgument, checkEncoding } from './arguments.js';
import { CommandError, UsageError } from './failure.js';
import { countOf, escaped, formatCount, note, printJson, printLine } from './output.js';
import { type CommonOptions, call } from './request.js';

export function runDisconnect(user: string, options: CommonOptions): Promise<void> {
  checkArgument('user', user);
  return postAndReport(options, '/v1/disconnect', { user }, `${user} is disconnected`);
}

export function runKick(user: string, channel: string, options: CommonOptions & { for?: string }): Promise<void> {
  checkArgument('channel', channel);
  checkArgument('user', user);
  return postAndReport(options, '/v1/kick', { user, channel, for: options.for }, `${user} was kicked from ${channel}`);
}

interface RevokeOptions extends CommonOptions {
  /** Revokes the token with this id (`jti`). */
  readonly id?: string;
  readonly user?: string;
  /** Revokes tokens that were issued until this time: seconds since 1970, or a date. */
  readonly before?: string;
}

export function runRevoke(options: RevokeOptions): Promise<void> {
  const { id, user, before } = options;
  if (id === undefined && user === undefined && before === undefined) {
    throw new UsageError('say which tokens to revoke: --id, --user or --before');
  }
  if (user !== undefined) checkArgument('user', user, '--user');
  if (id !== undefined) checkEncoding('--id', id);
  const time = before === undefined ? undefined : readBefore(before);
  const tokens = time === undefined ? 'the tokens' : `tokens issued until ${time}`;
  return postAndReport(options, '/v1/revoke', { id, user, before: time }, `${tokens} are revoked`);
}

/** Returns the time in ISO 8601. */
function readBefore(text: string): string {
  try {
    return new Date(readTime(text, '--before', Date.now())).toISOString();
  } catch (error) {
    throw new UsageError((error as Error).message);
  }
}

async function postAndReport(
  options: CommonOptions,
  path: string,
  body: { readonly user: string | undefined; readonly [field: string]: unknown },
  successText: string,
): Promise<void> {
  const result = await call<RevokeResult>(options, path, body);
  const { nodes, missing } = result;
  if (options.json) printJson(result);
  else printLine(`${escaped(successText)} on ${countOf(nodes, 'node')}`);
  const before = result.before === undefined ? 0 : Date.parse(result.before);
  if (reachesIntoFuture(before, Date.now()))
    note(`warning: ${escaped(describeLockout(body.user ?? ALL_USERS, before))}`);
  if (missing === 0) return;
  const subject = `${formatCount(missing)} ${missing === 1 ? 'node has' : 'nodes have'}`;
  const message = `${subject} not confirmed it yet, and will apply it once reachable`;
  throw new CommandError('unconfirmed', message, { retry: true });
}
