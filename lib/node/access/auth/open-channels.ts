/** The channels that a node's options open to clients, whatever a token or `authorize` says. */

import { usesTokens } from '../../../config/openness.js';
import type { NodeOptions } from '../../../config/options.js';
import { ALL_GRANTS, type Grants } from '../../../core/delivery/grants.js';
import type { AppCallbacks } from './hooks.js';

export type ListedGrants = Grants & Readonly<Record<'subscribe' | 'publish', readonly string[]>>;

export interface OpenChannels {
  readonly toVisitors: ListedGrants;
  readonly toUsers: ListedGrants;
  /** With a list in `anonymous`, the app is never asked about a visitor. */
  readonly limitsVisitors: boolean;
}

export function openChannelsOf(options: NodeOptions, { authenticate, authorize }: AppCallbacks): OpenChannels {
  const { anonymous, usersMay } = options;
  const limitsVisitors = Array.isArray(anonymous);
  // a node that has only tokens admits no visitors with `anonymous: true`
  const opensAll = anonymous === true && !authorize && (Boolean(authenticate) || !usesTokens(options));
  const publicChannels: readonly string[] = limitsVisitors ? anonymous : opensAll ? ['*'] : [];
  const patternsAfter = (prefix: string): string[] =>
    usersMay.filter((right) => right.startsWith(prefix)).map((right) => right.slice(prefix.length));
  return {
    toVisitors: { ...ALL_GRANTS, subscribe: publicChannels, publish: [] },
    toUsers: {
      ...ALL_GRANTS,
      subscribe: [...publicChannels, ...patternsAfter('read:')],
      publish: patternsAfter('publish:'),
    },
    limitsVisitors,
  };
}
