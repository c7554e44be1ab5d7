/** Handles `POST /v1/disconnect`, `/v1/refresh`, `/v1/kick` and `/v1/revoke`. */

import { checkNames } from '../../base/nearest.js';
import type { RevocationResult } from '../../core/clients/access/spread.js';
import type { KickOptions, RevokeOptions, Revoker } from '../auth/revoker.js';
import { parseObject } from './request.js';

/** @throws HalodError */
export type RevocationCall = (body: string, revoker: Revoker) => Promise<RevocationResult>;

export const REVOCATION_CALLS = {
  disconnect: (body, revoker) => revoker.disconnect(fieldsOf(body, ['user'])['user'] as string),
  refresh: (body, revoker) => revoker.refresh(fieldsOf(body, ['user'])['user'] as string),
  kick: (body, revoker) => {
    const { user, channel, ...options } = fieldsOf(body, ['user', 'channel', 'for']);
    return revoker.kick(user as string, channel as string, options as KickOptions);
  },
  revoke: (body, revoker) => revoker.revoke(fieldsOf(body, ['id', 'user', 'before']) as RevokeOptions),
} satisfies Record<string, RevocationCall>;

/** Returns the fields; the revoker checks their values. Refuses unknown ones: a misspelt `user` could revoke all tokens. */
function fieldsOf(body: string, allowed: readonly string[]): Record<string, unknown> {
  const fields = parseObject(body);
  checkNames('field', Object.keys(fields), allowed);
  return fields;
}
