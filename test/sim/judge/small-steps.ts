/** Simulated nodes hold little. With these edits, each copy of a slot and each rewrite of a journal takes many steps. */
import type { Edit } from '../edited.js';

export const SMALL_STEPS: readonly Edit[] = [
  { file: 'core/log/replication/slot-copy', find: 'COPY_STEP_BYTES = 32 * 1024', replace: 'COPY_STEP_BYTES = 100' },
  { file: 'core/log/journal/compaction', find: 'REST_MS = 10', replace: 'REST_MS = 300' },
  { file: 'core/log/journal/compaction', find: 'STEPS_AT_ONCE = 16', replace: 'STEPS_AT_ONCE = 1' },
];
