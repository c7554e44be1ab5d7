/** Messages to all users of a large room. Both sizes get the same number of deliveries. */
import type { ScaleCase } from '../case.js';
import { Room } from '../room.js';

const DELIVERIES = 150_000;
const BURST = { messages: 100, deliveries: 3_000_000 } as const;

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

export const burst: ScaleCase = {
  name: 'burst',
  title: `${BURST.messages} messages at once to a large room`,
  unit: 'delivery',
  sizeName: 'readers',
  usualSize: 1_000,
  nodes: 1,
  async run(bed, size) {
    const room = await Room.fill(bed, size, 'anonymous');
    const measurement = await bed.measure(async () => {
      for (let delivered = 0; delivered < BURST.deliveries; delivered += size * BURST.messages)
        await room.publish(BURST.messages);
      return BURST.deliveries;
    });
    return { ...measurement, figures: await room.figures() };
  },
};
