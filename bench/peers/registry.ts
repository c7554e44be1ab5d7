/** Every compared system, in the order in which the results list them. */
import { centrifugo, centrifugoHistory, centrifugoProduction } from './centrifugo.js';
import {
  halod,
  halodBun,
  halodCentrifugo,
  halodEarlier,
  halodEmbedded,
  halodOnDisk,
  halodProduction,
  halodSynced,
} from './halod.js';
import { jetstream, jetstreamOnDisk, jetstreamSynced, nats } from './nats.js';
import { rawWs } from './raw-ws.js';
import { socketioStreams } from './socketio.js';
import type { ComparedSystem } from './system.js';

export const SYSTEMS: readonly ComparedSystem[] = [
  halod,
  halodEarlier,
  halodProduction,
  halodEmbedded,
  halodBun,
  halodOnDisk,
  halodSynced,
  halodCentrifugo,
  nats,
  jetstream,
  jetstreamOnDisk,
  jetstreamSynced,
  centrifugo,
  centrifugoHistory,
  centrifugoProduction,
  socketioStreams,
  rawWs,
];
