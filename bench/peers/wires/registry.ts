/** All protocols, by name, as code cannot be passed to the load generator's processes. `true`: missed messages are replayed. */
import { centrifugo } from './centrifugo.js';
import { halod } from './halod.js';
import { jetstream } from './jetstream.js';
import { nats } from './nats.js';
import { rawWs } from './raw-ws.js';
import { socketio } from './socketio.js';
import type { Wire } from './wire.js';

export const WIRES = {
  centrifugo: centrifugo(false),
  'centrifugo-history': centrifugo(true),
  halod,
  jetstream,
  nats,
  'raw-ws': rawWs,
  socketio,
} as const satisfies Record<string, Wire>;

export type WireName = keyof typeof WIRES;
