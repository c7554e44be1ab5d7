/** Decides whether a client may read a pattern, and which of its channels. */

import { HalodError } from '../../base/errors.js';
import type { ClientAccess } from '../../core/clients/access/revocations.js';
import { isForApps, maySubscribe } from '../../core/delivery/grants.js';
import { AppDecisions } from '../auth/app-decisions.js';
import { askAll } from '../auth/authorizer.js';
import type { PatternDecisions } from '../auth/pattern-decisions.js';
import type { NodeContext } from '../node-context.js';
import { logIfUndecided } from '../pipeline/requests.js';

/** With no `channels`, it only checks the pattern. @throws HalodError if the client may not read the pattern */
export async function readableChannels(
  client: ClientAccess,
  match: string,
  channels: Iterable<string>,
  context: NodeContext,
): Promise<Set<string>> {
  const { permissions } = context.core;
  const allowed = new Set(channels);
  const { decisions } = client.grants;
  let clientWithDecisions = client;
  // the client's rights come from the app's `authorize` hook, whose answers are cached
  if (decisions instanceof AppDecisions) {
    if (permissions.hasOutdatedDecisions(withDecisions(client, decisions.patterns))) decisions.forgetPatterns();
    const { patterns } = decisions;
    // no client may read the channels of apps or of other users, whatever `authorize` says
    const mayAsk = !isForApps(match) && !match.startsWith('@') && maySubscribe(client.grants, '', match);
    const scope = mayAsk ? await logIfUndecided(patterns.aboutPattern(match), client, [match], context) : 'none';
    if (scope === 'none') throw refusal(client, match, context);
    if (scope === 'some')
      await askAll([...allowed], async (channel) => {
        if (!(await patterns.allowsChannel(channel))) allowed.delete(channel);
      });
    clientWithDecisions = withDecisions(client, patterns);
    // the cached answers may have been revoked while the app was being asked
    if (patterns !== decisions.patterns || permissions.hasOutdatedDecisions(clientWithDecisions))
      throw new HalodError('unavailable', 'the application has to be asked again; try again');
  }
  permissions.checkNotRevoked(client);
  // without the user's name, because a user named `*` does not own `@*`
  const isGranted = maySubscribe(client.grants, match.includes('*') ? '' : client.user, match);
  if (!isGranted || !permissions.maySubscribe(clientWithDecisions, match)) throw refusal(client, match, context);
  for (const channel of allowed) if (!permissions.maySubscribe(clientWithDecisions, channel)) allowed.delete(channel);
  return allowed;
}

/**
 * The client with the app's decisions about patterns. They are dated no later than the client's first connection: a
 * kick does not end a pattern's subscription, so it must keep hiding its channel even after the app is asked again.
 */
function withDecisions(client: ClientAccess, { since }: PatternDecisions): ClientAccess {
  const { user, grants, firstConnectedAt } = client;
  const decisions = { allowedAt: () => Math.min(since, firstConnectedAt), firstAskedAt: since };
  return { user, firstConnectedAt, grants: { ...grants, decisions } };
}

function refusal(client: ClientAccess, match: string, { core, userLog }: NodeContext): HalodError {
  const error = core.permissions.refuseReading(client, match);
  userLog.onRefusal(client.user, 'subscribe', match, error);
  return error;
}
