/** Every compared system, in the order in which the results list them. */
import { centrifugo, centrifugoHistory } from './centrifugo.js';
import { halod, halodCentrifugo, halodEarlier, halodEphemeral, halodOnDisk, halodOneCopy } from './halod.js';
import { jetstream, nats } from './nats.js';
import { nchan } from './nchan.js';
import { rawCluster } from './raw-cluster.js';
import { rawWs } from './raw-ws.js';
import { socketioClassic, socketioHalod, socketioHalodRecovery, socketioSharded, socketioStreams } from './socketio.js';
import type { ComparedSystem } from './system.js';

export const SYSTEMS: readonly ComparedSystem[] = [
  halod,
  halodEarlier,
  halodOneCopy,
  halodOnDisk,
  halodEphemeral,
  halodCentrifugo,
  nats,
  jetstream,
  nchan,
  centrifugo,
  centrifugoHistory,
  socketioHalod,
  socketioHalodRecovery,
  socketioClassic,
  socketioSharded,
  socketioStreams,
  rawWs,
  rawCluster,
];
