/** All users of a large room close their connections at once. */
import { sum } from '../../../harness/stats.js';
import { until } from '../../../torture/harness/cluster.js';
import type { ScaleCase } from '../case.js';
import { Room } from '../room.js';

const TIMEOUT_MS = 60_000;

export const leaving: ScaleCase = {
  name: 'leaving',
  title: 'A large room is left at once',
  unit: 'reader',
  sizeName: 'readers',
  usualSize: 3_000,
  nodes: 3,
  isSpread: true,
  async run(bed, size) {
    const room = await Room.fill(bed, size, 'users');
    const clients = async () => sum(await room.clientsPerNode());
    return bed.measure(async () => {
      const others = (await clients()) - size;
      await room.leave();
      await until('the nodes notice', TIMEOUT_MS, async () => (await clients()) <= others);
      return size;
    });
  },
};
