/** Checks whether the token of a client or app allows what it sends to its node. */

import { HalodError } from '../../base/errors.js';
import { ANONYMOUS } from '../../wire/entry/entry.js';
import { isEnd } from '../../wire/message-kind.js';
import type { PublishItem } from '../../wire/messages.js';
import { CHUNK_ID_PREFIX, checkUser, SOURCE_PREFIX } from '../../wire/names.js';
import { matches } from '../../wire/wildcards.js';
import type { LoginGrant } from '../host/ports.js';

/** The permissions in a token, or `all` if tokens are not used. `*` in a pattern matches any characters. */
export interface Grants {
  readonly subscribe: readonly string[] | 'all';
  readonly publish: readonly string[] | 'all';
  /** Milliseconds since 1970. After this time the client must send a new token. Infinity: never. */
  readonly expiresAt: number;
  /** Milliseconds since 1970; 0 if the token does not say, absent if there is no token. */
  readonly issuedAt?: number;
  /** The claim `jti`, if the token has one. */
  readonly tokenId?: string;
  /** The token's own patterns, if the node's options have added others. */
  readonly ofToken?: Pick<Grants, Action>;
  /** A server with the API key or a limited key. It has no quotas, and may end channels and publish on behalf of users. */
  readonly isApp?: true;
  /** Present if an app decides about each channel that the patterns allow. */
  readonly decisions?: Decisions;
  /** Present if the app chooses the user's channels. The client may read these, whatever the other fields say. */
  readonly chosen?: ChosenGrants;
  /** Present if an app has identified the user by the client's request. */
  readonly login?: LoginGrant;
}

export interface ChosenGrants {
  /** When the node asked and the app listed this channel, in milliseconds since 1970; undefined if it did not list it. */
  allowedAt(channel: string): number | undefined;
}

export type Action = 'subscribe' | 'publish';

/** What an app has allowed one client so far. The node asks the app before it passes a message to the core. */
export interface Decisions {
  /** When the node asked and the app allowed this, in milliseconds since 1970; undefined if it has not allowed it. */
  allowedAt(action: Action, channel: string): number | undefined;
  /** The user was refreshed since, and nothing has begun to ask the app again. */
  readonly isOutdated: boolean;
}

export const ALL_GRANTS: Grants = { subscribe: 'all', publish: 'all', expiresAt: Number.POSITIVE_INFINITY };

export const APP_GRANTS: Grants = { ...ALL_GRANTS, isApp: true };

export function maySubscribe(grants: Grants, user: string, channel: string): boolean {
  return isOwnChannel(user, channel) || allows(grants.subscribe, user, channel);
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
  const isPrivate = isForApps(channel) || (channel.startsWith('@') && !isOwnChannel(user, channel));
  return patterns.some((pattern) => (!isPrivate || pattern[0] === channel[0]) && matches(pattern, channel));
}

/** Whether the channel is for messages between apps. Adapters use them. */
export function isForApps(channel: string): boolean {
  return channel.startsWith('#');
}

export function isOfSource(channel: string): boolean {
  return channel.startsWith(SOURCE_PREFIX);
}

function isOwnChannel(user: string, channel: string): boolean {
  return user !== '' && channel === `@${user}`;
}

/** The user whose quotas a client uses; '' for the app itself. All anonymous clients count as one user. */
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

/** A chunk raises the retention of its channel, which is not for a client to decide. @throws HalodError `forbidden` */
export function checkMayWriteChunk({ id }: PublishItem, { isApp }: Grants): void {
  if (!isApp && id?.startsWith(CHUNK_ID_PREFIX))
    throw new HalodError(
      'forbidden',
      `only an app, with the API key, may use an id that begins with ${CHUNK_ID_PREFIX}`,
    );
}

/** Ending a channel closes it for everyone, so a client may do that only to stop a `writable`. @throws HalodError `forbidden` */
export function checkMayEnd({ kind, stopsStream }: PublishItem, { isApp }: Grants): void {
  if (isEnd(kind) && !isApp && !stopsStream)
    throw new HalodError(
      'forbidden',
      'only an app, with the API key, may end a channel, unless a `writable` is writing it',
    );
}
