/** Simulated rooms have few readers. With these edits, all of them are served like a large room. */
import type { Edit } from './edited.js';

export const LOW_LIMITS: readonly Edit[] = [
  { file: 'core/audience', find: 'READERS_AT_ONCE = 64', replace: 'READERS_AT_ONCE = 0' },
  { file: 'core/audience', find: 'readers: 40, messages: 128', replace: 'readers: 2, messages: 2' },
  { file: 'core/audience', find: 'WAITING_BYTES_MAX = 2 * 1024 * 1024', replace: 'WAITING_BYTES_MAX = 16 * 1024' },
  { file: 'core/audience', find: 'places.length * COST.send', replace: 'places.length * 1_000' },
  { file: 'core/feed/catch-up', find: 'COST.item', replace: '500' },
  { file: 'core/presence/local-readers', find: 'PART = LIMITS.presenceReportUsers', replace: 'PART = 1' },
  { file: 'core/audience', find: 'shareOfWrite * COST.send', replace: 'shareOfWrite * 1_000' },
  { file: 'core/presence/reports', find: 'COST.channel) + COST.item', replace: 'COST.channel) + 1_000' },
  { file: 'core/presence/presence', find: 'COST.item * users', replace: '1_000 * users' },
  // a simulated turn takes no time, so the work rests between its slices, and other things happen meanwhile
  { file: 'core/slices', find: 'now + tookMs + ', replace: 'now + 5 + ' },
  { file: 'core/audience', find: '() => this.#deliverAll()', replace: '() => this.#deliverAll(), () => true' },
  { file: 'core/presence/reports', find: '() => this.#finishAll()', replace: '() => this.#finishAll(), () => true' },
];
