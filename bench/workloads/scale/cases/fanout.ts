/** Messages to all users of a large room. Both sizes get the same number of deliveries. */
import type { ScaleCase } from '../case.js';
import { Room } from '../room.js';

const DELIVERIES = 150_000;

export const fanout: ScaleCase = {
  name: 'fanout',
  title: 'Fan-out to a large room',
  unit: 'delivery',
  sizeName: 'readers',
  usualSize: 3_000,
  nodes: 3,
  isSpread: true,
  async run(bed, size) {
    const room = await Room.fill(bed, size, 'users');
    const measurement = await bed.measure(async () => {
      for (let delivered = 0; delivered < DELIVERIES; delivered += size) await room.publish();
      return DELIVERIES;
    });
    return { ...measurement, figures: await room.figures() };
  },
};
