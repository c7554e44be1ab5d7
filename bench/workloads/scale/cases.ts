/** All cases of the workload `scale`, in the order in which they run. */
import type { ScaleCase } from './case.js';
import { fanout } from './cases/fanout.js';
import { leaving } from './cases/leaving.js';
import { presence } from './cases/presence.js';

export const SCALE_CASES: readonly ScaleCase[] = [fanout, leaving, presence];
