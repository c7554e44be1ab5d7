/** Handles `POST /v1/disconnect`, `/v1/refresh`, `/v1/kick` and `/v1/revoke`. */

import { checkNames } from '../../base/nearest.js';
import type { RevocationResult } from '../../core/clients/access/spread.js';
import type { KickOptions, RevokeOptions, Revoker } from '../auth/revoker.js';
import { parseObject } from './request.js';

/** @throws HalodError */
export type RevocationCall = (body: string, revoker: Revoker) => Promise<RevocationResult>;

export const disconnect: RevocationCall = (body, revoker) => {
  const { user } = fieldsOf(body, ['user']);
  return revoker.disconnect(user as string);
};

/** Asks the app again what the user may do. */
export const refresh: RevocationCall = (body, revoker) => {
  const { user } = fieldsOf(body, ['user']);
  return revoker.refresh(user as string);
};

export const kick: RevocationCall = (body, revoker) => {
  const { user, channel, ...options } = fieldsOf(body, ['user', 'channel', 'for']);
  return revoker.kick(user as string, channel as string, options as KickOptions);
};

export const revoke: RevocationCall = (body, revoker) => {
  return revoker.revoke(fieldsOf(body, ['id', 'user', 'before']) as RevokeOptions);
};

/** Returns the fields; the revoker checks their values. Refuses unknown ones: a misspelt `user` could revoke all tokens. */
function fieldsOf(body: string, allowed: readonly string[]): Record<string, unknown> {
  const fields = parseObject(body);
  checkNames('field', Object.keys(fields), allowed);
  return fields;
}
