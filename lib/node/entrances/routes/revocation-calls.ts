/** Handles `POST /v1/disconnect`, `/v1/refresh`, `/v1/reauthenticate`, `/v1/kick` and `/v1/revoke`. */

import type { RevocationResult } from '../../../core/clients/access/spread.js';
import type { KickOptions, RevokeOptions, Revoker } from '../../access/auth/revoker.js';

interface RevocationCall {
  /** Other fields are refused, because a misspelt `user` could revoke all tokens. The revoker checks the values. */
  readonly fields: readonly string[];
  run(fields: Record<string, unknown>, revoker: Revoker): Promise<RevocationResult>;
}

export const REVOCATION_CALLS = {
  disconnect: { fields: ['user'], run: ({ user }, revoker) => revoker.disconnect(user as string) },
  refresh: { fields: ['user'], run: ({ user }, revoker) => revoker.refresh(user as string) },
  reauthenticate: { fields: ['user'], run: ({ user }, revoker) => revoker.reauthenticate(user as string) },
  kick: {
    fields: ['user', 'channel', 'for'],
    run: ({ user, channel, ...options }, revoker) =>
      revoker.kick(user as string, channel as string, options as KickOptions),
  },
  revoke: { fields: ['id', 'user', 'before'], run: (fields, revoker) => revoker.revoke(fields as RevokeOptions) },
} satisfies Record<string, RevocationCall>;
