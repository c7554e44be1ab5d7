/** Setting and clearing keys in a channel that has few or many of them. */
import { setTimeout as pause } from 'node:timers/promises';
import type { ScaleCase } from '../case.js';
import { publishAll, SHORT_TEXT } from '../history.js';

const WRITES = 100_000;
const BATCH = 100;
const ERASE_MS = 3_000;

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

export const clearedKeys: ScaleCase = {
  name: 'cleared-keys',
  title: 'Deleting all keys of a channel',
  unit: 'key',
  sizeName: 'keys',
  usualSize: 10_000,
  nodes: 1,
  options: (size) => ['--keys', String(size)],
  async run(bed, size) {
    await publishAll(bed, size, (i) => ({ channel: 'board', key: `k${i}`, data: SHORT_TEXT }), BATCH);
    return bed.measure(async () => {
      await bed.call('DELETE', '/v1/history/board');
      return pause(ERASE_MS, size);
    });
  },
};
