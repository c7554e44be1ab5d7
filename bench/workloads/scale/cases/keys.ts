/** Setting keys in a channel that has few or many of them. */
import type { ScaleCase } from '../case.js';
import { publishAll, SHORT_TEXT } from '../history.js';

const WRITES = 100_000;
const BATCH = 100;

function settingKeys(name: string, title: string, usualSize: number): ScaleCase {
  return {
    name,
    title,
    unit: 'write',
    sizeName: 'keys',
    usualSize,
    nodes: 3,
    options: () => [],
    async run(bed, size) {
      const set = (count: number): Promise<string[]> =>
        publishAll(bed, count, (i) => ({ channel: 'board', key: `k${i % size}`, data: SHORT_TEXT }), BATCH);
      // fills the history too, so that each measured write also moves an older one out of it
      await set(WRITES / 5);
      return bed.measure(async () => (await set(WRITES)).length);
    },
  };
}

export const fewKeys = settingKeys('few-keys', 'Setting one of a few keys', 10);
export const manyKeys = settingKeys('many-keys', 'Setting one of many keys', 1_000);
