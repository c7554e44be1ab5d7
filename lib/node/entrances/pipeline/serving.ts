/** Refuses new readers while the node starts or stops. */
import { plainError } from '../../../base/error-meanings.js';
import type { NodeOptions } from '../../../config/options.js';
import type { CoreAccess } from '../../process/core-queries.js';

export interface ServingContext extends CoreAccess {
  readonly options: NodeOptions;
}

/**
 * With the option `relay`, clients reach the nodes through a load balancer. A node that leaves makes its clients reconnect.
 * If the balancer sends them back to it, they must retry, and `onTurnedAway` gives them more time to move.
 * @throws HalodError `draining`
 */
export function checkNotDraining({ core, options, now }: ServingContext): void {
  if (core.state !== 'draining' || !options.relay) return;
  core.sessionMoves.onTurnedAway(now());
  throw plainError('draining');
}

/** @throws HalodError */
export function checkServing(context: ServingContext): void {
  const { state } = context.core;
  if (state === 'starting') throw plainError('starting');
  if (state === 'left') throw plainError('draining');
}
