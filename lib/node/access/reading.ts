/** Decides whether a client may read channels, and records refusals in its user's log. */
import type { ClientAccess } from '../../core/clients/access/revocations.js';
import type { Core } from '../../core/core.js';
import type { Boundary } from '../process/boundary.js';
import type { Authorizer } from './auth/authorizer.js';
import type { HookCaller, HookCalls } from './auth/hook-calls.js';
import { choiceOf } from './chosen/choice.js';
import type { UserLog } from './logs/user-log.js';

export interface ReadingContext {
  readonly core: Core;
  readonly hookCalls: Pick<HookCalls, 'run'>;
  readonly authorizer: Authorizer;
  readonly userLog: UserLog;
  readonly boundary: Boundary;
}

/** Like `checkMayRead`, but if the app decides about channels, asks it first. @throws HalodError */
export async function allowReading(
  client: ClientAccess,
  channels: readonly string[],
  context: ReadingContext,
  isGone: () => boolean,
): Promise<void> {
  const choice = choiceOf(client);
  const mayReadAll = (): boolean => channels.every((channel) => context.core.permissions.maySubscribe(client, channel));
  if (choice !== undefined && !mayReadAll())
    await logIfUndecided(choice.askUnlessCached(client.firstConnectedAt), client, channels, context);
  const ask = async (): Promise<unknown> => context.authorizer.ask(client, 'subscribe', channels);
  const describe = (): HookCaller => ({ source: client.user, isUrgent: true, isPatient: true, isGone });
  const mustAsk = client.grants.decisions !== undefined && !mayReadAll();
  await logIfUndecided(mustAsk ? context.hookCalls.run(ask, describe) : null, client, channels, context);
  for (const channel of channels) checkMayRead(client, channel, context);
}

/**
 * Awaits the app's decision on whether the user may read. If the app fails to decide, records the reason in the user's
 * log.
 * @throws HalodError
 */
export async function logIfUndecided<T>(
  decision: T | Promise<T>,
  { user }: ClientAccess,
  channels: readonly string[],
  { boundary, userLog }: ReadingContext,
): Promise<T> {
  try {
    return await decision;
  } catch (error) {
    const refusal = boundary.handleError(error);
    for (const channel of channels) userLog.onRefusal(user, 'subscribe', channel, refusal);
    throw refusal;
  }
}

/** @throws HalodError `forbidden`, or why the client may no longer be connected */
export function checkMayRead(client: ClientAccess, channel: string, { core, userLog }: ReadingContext): void {
  core.permissions.checkNotRevoked(client);
  if (core.permissions.maySubscribe(client, channel)) return;
  const refusal = core.permissions.refuseReading(client, channel);
  userLog.onRefusal(client.user, 'subscribe', channel, refusal);
  throw refusal;
}
