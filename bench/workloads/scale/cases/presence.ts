/** Callers ask who is in a large room, each again as soon as it has the answer. */
import type { ScaleCase } from '../case.js';
import { ROOM_CHANNEL, Room } from '../room.js';

const CALLERS = 8;
const ANSWERS_EACH = 100;

export const presence: ScaleCase = {
  name: 'presence',
  title: 'Who is in a large room?',
  unit: 'answer',
  sizeName: 'users',
  usualSize: 1_000,
  nodes: 3,
  isSpread: true,
  async run(bed, size) {
    await Room.fill(bed, size, 'users');
    let wrong = 0;
    const ask = async (): Promise<void> => {
      for (let i = 0; i < ANSWERS_EACH; i++) {
        const { count } = await bed.call<{ count: number }>('GET', `/v1/presence/${ROOM_CHANNEL}`);
        if (count !== size) wrong++;
      }
    };
    const measurement = await bed.measure(async () => {
      await Promise.all(Array.from({ length: CALLERS }, ask));
      return CALLERS * ANSWERS_EACH;
    });
    return { ...measurement, figures: [{ name: 'answers with a wrong count', value: wrong, goalMax: 0 }] };
  },
};
