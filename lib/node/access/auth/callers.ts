/** How a route declares who may call it. */
import { HalodError } from '../../../base/errors.js';
import type { RightKind } from './limited-key.js';
import type { Principal } from './tokens.js';

/**
 * Who may make a call, besides an app with the API key:
 * - `client`: any client that the node admits.
 * - `token`: a client, but only if the node requires tokens.
 * - a `RightKind`: a limited key with such a right. The handler checks that it covers the channel or the group.
 */
export type AllowedCallers = readonly ('client' | 'token' | RightKind)[];

export const API_KEY_ONLY: AllowedCallers = [];

/** Who may keep a connection open, over any protocol. This includes `group`, because workers connect as publishers. */
export const CONNECTING: AllowedCallers = ['client', 'publish', 'read', 'group'];

/** Does nothing unless the caller has a limited key. @throws HalodError `forbidden` */
export function checkRights({ rights }: Pick<Principal, 'rights'>, callers: AllowedCallers): void {
  if (rights === undefined) return;
  const kinds = callers.filter((kind) => kind !== 'client' && kind !== 'token');
  if (kinds.some((kind) => rights[kind].length > 0)) return;
  throw lacksRight(kinds.length === 0 ? 'the API key itself' : `the right ${kinds.join(' or ')}`);
}

/** A limited key lacks the right for a call. This has its own class so that the router can count such refusals. */
export class MissingRight extends HalodError {}

export function lacksRight(needed: string): HalodError {
  return new MissingRight('forbidden', `this key does not allow the call, which needs ${needed}`);
}
