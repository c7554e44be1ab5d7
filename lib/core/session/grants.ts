/** Checks whether the token of a client or app allows what it sends to its node. */

import type { PublishItem } from '../../wire/client.js';
import { ANONYMOUS } from '../../wire/entry.js';
import { HalodError } from '../../wire/errors.js';
import { isEnd } from '../../wire/message-kind.js';
import { checkUser } from '../../wire/names.js';
import { matches } from '../pattern.js';
import type { Grants } from './types.js';

export const ALL_GRANTS: Grants = { subscribe: 'all', publish: 'all', expiresAt: Number.POSITIVE_INFINITY };

export const APP_GRANTS: Grants = { ...ALL_GRANTS, isApp: true };

/** A user may always read its own channel. */
export function maySubscribe(grants: Grants, user: string, channel: string): boolean {
  return isOwn(user, channel) || allows(grants.subscribe, user, channel);
}

export function mayPublish(grants: Grants, user: string, channel: string): boolean {
  return allows(grants.publish, user, channel);
}

/**
 * Other users' own channels (`@bob`) are private, and so are channels between apps, which begin with `#`. Only a pattern that
 * begins with the same character allows them.
 */
function allows(patterns: readonly string[] | 'all', user: string, channel: string): boolean {
  if (isOfSource(channel)) return false;
  if (patterns === 'all') return true;
  const isPrivate = isForApps(channel) || (channel.startsWith('@') && !isOwn(user, channel));
  return patterns.some((pattern) => (!isPrivate || pattern[0] === channel[0]) && matches(pattern, channel));
}

/** Whether the channel is for messages between apps. Adapters use them. */
export function isForApps(channel: string): boolean {
  return channel.startsWith('#');
}

/** Begins the channels in which nodes keep the positions of sources. No client and no app may read them or publish to them. */
export const SOURCE_PREFIX = '#source:';

export function isOfSource(channel: string): boolean {
  return channel.startsWith(SOURCE_PREFIX);
}

function isOwn(user: string, channel: string): boolean {
  return user !== '' && channel === `@${user}`;
}

/** For whom a client's use of a shared store counts: '' for the app itself. All anonymous clients count as one user. */
export function accountOf(user: string, grants: Grants): string {
  return user === '' && !grants.isApp ? ANONYMOUS : user;
}

/**
 * The sender of a message: the user of the connection, or the one that an app names; '' for the app itself.
 * @throws HalodError `forbidden`, `bad-request`
 */
export function senderOf({ as }: PublishItem, user: string, grants: Grants): string {
  if (as === undefined) return accountOf(user, grants);
  if (!grants.isApp)
    throw new HalodError('forbidden', 'only an app, with the API key, may publish on behalf of a user');
  checkUser(as);
  if (mayPublish(grants, '', `@${as}`)) return as;
  throw new HalodError('forbidden', `to publish on behalf of a user, this key needs the right publish:@${as}`);
}

/** Only an app may end a channel, because that closes it for everyone. @throws HalodError `forbidden` */
export function checkMayEnd({ kind }: PublishItem, { isApp }: Grants): void {
  if (isEnd(kind) && !isApp) throw new HalodError('forbidden', 'only an app, with the API key, may end a channel');
}
