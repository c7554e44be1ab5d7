/** Says in words why a client may not read a channel or publish to it. It tells the client nothing about other users. */
import { HalodError } from '../../../base/errors.js';
import { type Action, type Grants, isForApps, isOfSource, mayPublish, maySubscribe } from '../../delivery/grants.js';
import type { ClientAccess } from './revocations.js';

/** A token may have hundreds of patterns. */
const PATTERNS_SHOWN = 5;

const NOT_PUBLIC = 'it is not public; log in, or list it in --anonymous (in createNode: anonymous)';
export const KICKED = 'the user was kicked from it';

const USERS_MAY = '--users-may';

/** Whether a refusal is not the app's decision, but comes from the lack of any rule. */
export function asksForRule(message: string): boolean {
  return message.includes(USERS_MAY);
}

/** Why a user whose rights come neither from a list in a token nor from the app may not do this. */
export function whyNowhere({ issuedAt }: Grants, action: Action): string {
  const problem =
    issuedAt === undefined
      ? 'nothing allows it; add authorize'
      : `its token allows no shared channel; list it in the claim channels, as {"${action === 'publish' ? 'pub' : 'sub'}":[…]}`;
  return `${problem}, or allow it for all users with ${USERS_MAY} ${action === 'publish' ? 'publish' : 'read'}:PATTERN (in createNode: usersMay)`;
}

type Client = Pick<ClientAccess, 'user' | 'grants'>;

export function publishForbidden(client: Client, channel: string): HalodError {
  const name = JSON.stringify(channel);
  const message =
    client.user === '' && client.grants.publish.length === 0 && !client.grants.isApp
      ? `an anonymous client may not publish to ${name}; identify it with authenticate, a token or a valid API key, or allow it with authorize`
      : `this client may not publish to ${name}: ${whyRefused(client, 'publish', channel)}`;
  return new HalodError('forbidden', message);
}

/** Call it only for an action that is refused: if both the grants and the app allow it, it concludes that the user was kicked. */
export function whyRefused({ user, grants }: Client, action: Action, channel: string): string {
  if (isOfSource(channel)) return 'only the nodes use it';
  const patterns = (grants.ofToken ?? grants)[action];
  const hasToken = grants.issuedAt !== undefined;
  const isOfOtherUser = channel.startsWith('@') && channel !== `@${user}`;
  const isGranted = (action === 'subscribe' ? maySubscribe : mayPublish)(grants, user, channel);
  const isRefusedByApp = grants.decisions !== undefined && grants.decisions.allowedAt(action, channel) === undefined;
  if (isGranted && !isRefusedByApp) return KICKED;
  const isShared = !isOfOtherUser && !isForApps(channel);
  if (isShared && !isGranted && !grants.isApp && (!hasToken || patterns.length === 0))
    return user === '' ? NOT_PUBLIC : whyNowhere(grants, action);
  if ((hasToken || grants.isApp) && !isGranted && patterns !== 'all') {
    const more = patterns.length > PATTERNS_SHOWN ? ` and ${patterns.length - PATTERNS_SHOWN} more` : '';
    const shown = patterns.slice(0, PATTERNS_SHOWN).map((pattern) => JSON.stringify(pattern));
    const hint =
      isOfOtherUser || isForApps(channel) ? `; this channel needs a pattern that begins with ${channel[0]}` : '';
    const allowed = patterns.length === 0 ? 'no shared channel' : `only ${shown.join(', ')}${more}`;
    return `its ${hasToken ? 'token' : 'key'} allows ${allowed}${hint}`;
  }
  // a server with a wrong API key counts as anonymous if the app identifies or authorizes clients
  const keyHint = user === '' ? ', and this client has no valid API key' : '';
  if (isForApps(channel)) return `it is for apps${keyHint}`;
  if (isOfOtherUser && (action === 'subscribe' || !isGranted)) return `it is another user's own channel${keyHint}`;
  const hint =
    user === '' ? ' for an anonymous client; check that it sends its cookie, its token or a valid API key' : '';
  return `the application does not allow it${hint}`;
}
