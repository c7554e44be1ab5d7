/** The options for the number of nodes with which tests and simulations run a core. */

import { HISTORY_SHARE, SCALING_TIMES, type ScalingOptions } from '../../lib/core/cluster/scaling/options.js';
import { CHANNELS_DEFAULTS } from '../../lib/core/log/options.js';

export const SCALING_DEFAULTS: ScalingOptions = {
  ...SCALING_TIMES.lan,
  targets: {
    clients: 10_000,
    cpu: 0.6,
    traffic: 64 * 1024 * 1024,
    history: HISTORY_SHARE * CHANNELS_DEFAULTS.historyBytesPerNode,
  },
};
