/** All workloads, in the order in which they run and appear in the report. */
import { capacity, rooms } from './capacity/capacity.js';
import { cold } from './cold.js';
import { fanout } from './fanout.js';
import { idle } from './idle.js';
import { latency } from './latency.js';
import { requests } from './requests.js';
import { stored } from './stored.js';
import { unicast } from './unicast.js';
import { workers } from './workers.js';
import type { Workload } from './workload.js';

export const WORKLOADS: readonly Workload[] = [
  capacity,
  rooms,
  unicast,
  latency,
  cold,
  fanout,
  requests,
  stored,
  idle,
  workers,
];
