/** Decides whether a client may read a pattern, and which of its channels. */

import type { HalodError } from '../../../base/errors.js';
import type { ClientAccess } from '../../../core/clients/access/revocations.js';
import { isForApps, maySubscribe } from '../../../core/delivery/grants.js';
import { AppDecisions } from '../../access/auth/app-decisions.js';
import { askAll } from '../../access/auth/ask-each.js';
import type { PatternDecisions } from '../../access/auth/pattern-decisions.js';
import { logIfUndecided, type ReadingContext } from '../../access/reading.js';

/** With no `channels`, it only checks the pattern. @throws HalodError if the client may not read the pattern */
export async function readableChannels(
  client: ClientAccess,
  match: string,
  channels: Iterable<string>,
  context: ReadingContext,
): Promise<Set<string>> {
  const { permissions } = context.core;
  const all = [...channels];
  const allowed = new Set(all);
  const { decisions } = client.grants;
  let clientWithDecisions = client;
  // the client's rights come from the app's `authorize` hook, whose answers are cached
  if (decisions instanceof AppDecisions) {
    if (decisions.isOutdated) await logIfUndecided(decisions.catchUp(), client, [match], context);
    const { patterns } = decisions;
    const { refreshedAt } = patterns;
    // No client may read the channels of apps or of other users, whatever `authorize` says. The user is given as '', so
    // that only the grants count, and not the right to one's own channel.
    const mayAsk = !isForApps(match) && !match.startsWith('@') && maySubscribe(client.grants, '', match);
    const scope = mayAsk ? await logIfUndecided(patterns.aboutPattern(match), client, [match], context) : 'none';
    if (scope === 'none') throw refusal(client, match, context);
    if (scope === 'some')
      await askAll(all, async (channel) => {
        if (!(await patterns.allowsChannel(channel))) allowed.delete(channel);
      });
    // a refresh may have withdrawn the cached answers while the app was being asked
    if (decisions.isOutdated || patterns.refreshedAt !== refreshedAt)
      return readableChannels(client, match, all, context);
    clientWithDecisions = withDecisions(client, patterns);
  }
  permissions.checkNotRevoked(client);
  // without the user's name, because a user named `*` does not own `@*`
  const isGranted = maySubscribe(client.grants, match.includes('*') ? '' : client.user, match);
  // `maySubscribe` above checks only the grants; `permissions.maySubscribe` also checks kicks and the app's decisions
  if (!isGranted || !permissions.maySubscribe(clientWithDecisions, match)) throw refusal(client, match, context);
  for (const channel of allowed) if (!permissions.maySubscribe(clientWithDecisions, channel)) allowed.delete(channel);
  return allowed;
}

/**
 * The client with the app's decisions about patterns, backdated to its first connection or the user's last refresh. A
 * kick only overrides decisions that were made before it. If a user who reads `room:*` is kicked from `room:1`, the
 * subscription goes on without that channel. A newer date on the app's next decision about `room:*` would undo the
 * kick, which only a refresh may do.
 */
function withDecisions(client: ClientAccess, { since, refreshedAt }: PatternDecisions): ClientAccess {
  const { user, grants, firstConnectedAt } = client;
  const allowedAt = Math.max(Math.min(since, firstConnectedAt), refreshedAt);
  const decisions = { allowedAt: () => allowedAt, isOutdated: false };
  return { user, firstConnectedAt, grants: { ...grants, decisions } };
}

function refusal(client: ClientAccess, match: string, { core, userLog }: ReadingContext): HalodError {
  const error = core.permissions.refuseReading(client, match);
  userLog.onRefusal(client.user, 'subscribe', match, error);
  return error;
}
