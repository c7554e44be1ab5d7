/** The parts of the core that groups call. */

import type { ClusterClock } from '../../cluster/clock.js';
import type { LoneStart } from '../../cluster/lone-start.js';
import type { Membership } from '../../cluster/membership/membership.js';
import type { PublishRouter } from '../../delivery/routing/publish-router.js';
import type { Channels } from '../../log/channels.js';
import type { Patterns } from '../patterns/patterns.js';
import type { RequestParts } from '../patterns/requests.js';

export interface GroupParts extends RequestParts {
  readonly membership: Pick<Membership, 'get' | 'members'>;
  readonly clock: ClusterClock;
  readonly channels: Channels;
  readonly publishRouter: PublishRouter;
  readonly patterns: Patterns;
  readonly loneStart: Pick<LoneStart, 'awaitsHistory'>;
}
