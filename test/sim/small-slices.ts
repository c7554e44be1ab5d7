/** Simulated rooms have few readers. With these edits, all of them are served like a large room. */
import type { Edit } from './edited.js';

export const LOW_LIMITS: readonly Edit[] = [
  { file: 'core/delivery/audience', find: 'READERS_AT_ONCE = 64', replace: 'READERS_AT_ONCE = 0' },
  { file: 'core/delivery/audience', find: 'readers: 40, messages: 128', replace: 'readers: 2, messages: 2' },
  {
    file: 'core/delivery/audience',
    find: 'WAITING_BYTES_MAX = 2 * 1024 * 1024',
    replace: 'WAITING_BYTES_MAX = 16 * 1024',
  },
  { file: 'core/delivery/audience', find: 'places.length * COST.send', replace: 'places.length * 1_000' },
  { file: 'core/delivery/feed/catch-up', find: 'COST.item', replace: '500' },
  { file: 'core/features/presence/local-readers', find: 'PART = LIMITS.presenceReportUsers', replace: 'PART = 1' },
  { file: 'core/delivery/audience', find: 'shareOfWrite * COST.send', replace: 'shareOfWrite * 1_000' },
  { file: 'core/features/presence/reports', find: 'COST.channel) + COST.item', replace: 'COST.channel) + 1_000' },
  { file: 'core/features/presence/presence', find: 'COST.item * users', replace: '1_000 * users' },
  // a simulated turn takes no time, so the work rests between its slices, and other things happen meanwhile
  { file: 'core/runtime/slices', find: 'now + tookMs + ', replace: 'now + 5 + ' },
  { file: 'core/delivery/audience', find: '() => this.#deliverAll()', replace: '() => this.#deliverAll(), () => true' },
  {
    file: 'core/features/presence/reports',
    find: '() => this.#finishAll()',
    replace: '() => this.#finishAll(), () => true',
  },
];
