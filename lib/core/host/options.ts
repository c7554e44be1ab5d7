/** The options of the core. node/lifecycle/core-options.ts derives them from those of the node. */

import type { MembershipOptions } from '../cluster/membership/options.js';
import type { ScalingOptions } from '../cluster/scaling/options.js';
import type { TableParameters } from '../cluster/table/types.js';
import type { ChannelsOptions } from '../log/options.js';

export interface CoreOptions {
  readonly membership: Omit<MembershipOptions, 'state' | 'savedMembership' | 'meetsAll'>;
  readonly table: TableParameters;
  readonly channels: ChannelsOptions;
  /** All nodes share one public address, so clients stay where they connect, instead of moving to their home. */
  readonly relay: boolean;
  /** How long a token may be valid. Its revocation is kept for as long. */
  readonly tokenLifetimeMs: number;
  /** New sessions that this node accepts per second. */
  readonly sessionsPerSecond: number;
  /** Sessions that this node has file descriptors for. The default is `LIMITS.connectionsMax`. */
  readonly clientsMax?: number;
  /** The default is `LIMITS.channelsPerSession`. */
  readonly channelsPerSession?: number;
  /** For the `connected` message. Absent unless `--message-size` is raised. */
  readonly messageSize?: number | undefined;
  /** How many of `sessionsPerSecond` may be moved here from other nodes. The default is all. */
  readonly movesPerSecond?: number;
  /** For how long a node that joins without data counts as a newcomer (newcomer.ts). Without it, the node never does. */
  readonly newcomerMs?: number | undefined;
  readonly drainTimeoutMs: number;
  readonly scaling: ScalingOptions;
}
