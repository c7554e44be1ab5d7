/** Simulated rooms have few readers. With these edits, all of them are served like a large room. */
import type { Edit } from './edited.js';

export const LOW_LIMITS: readonly Edit[] = [
  { file: 'core/audience', find: 'READERS_AT_ONCE = 64', replace: 'READERS_AT_ONCE = 0' },
  { file: 'core/audience', find: 'readers: 64, messages: 128', replace: 'readers: 2, messages: 2' },
  { file: 'core/audience', find: 'WAITING_BYTES_MAX = 2 * 1024 * 1024', replace: 'WAITING_BYTES_MAX = 16 * 1024' },
  { file: 'core/audience', find: 'READER_COST = 20', replace: 'READER_COST = 1_000' },
  { file: 'core/feed/catch-up', find: 'ENTRY_COST = 2', replace: 'ENTRY_COST = 500' },
  { file: 'core/presence/local-readers', find: 'PART = LIMITS.presenceReportUsers', replace: 'PART = 1' },
  { file: 'core/presence/times', find: 'USER_COST = 2', replace: 'USER_COST = 1_000' },
  // a simulated turn takes no time, so the work rests between its slices, and other things happen meanwhile
  { file: 'core/slices', find: 'now + tookMs + ', replace: 'now + 5 + ' },
  { file: 'core/audience', find: '() => this.#deliverAll()', replace: '() => this.#deliverAll(), () => true' },
  { file: 'core/presence/presence', find: '() => this.#finishAll()', replace: '() => this.#finishAll(), () => true' },
];
