/** An operator looks at the channels and users of a large cluster. */
import type { ChannelList, ClusterWide } from '../../../../lib/wire/client/inspection.js';
import { percentiles } from '../../../harness/stats.js';
import type { ScaleCase } from '../case.js';
import { publishAll, SHORT_TEXT } from '../history.js';
import { ROOM_CHANNEL, Room } from '../room.js';

const USERS_PER_CHANNEL = 0.3;
const ROUNDS = 3;
const ANSWER_MAX_MS = 1_000;

const QUESTIONS = [
  'channels?limit=1000',
  'channels?sort=rate&limit=20',
  'channels?sort=readers&limit=20',
  'channels?sort=bytes&match=job:*7',
  `channels/${ROOM_CHANNEL}`,
  'users?limit=1000',
  'users?sort=backlog',
  'users/user0-1',
  `why?user=user0-1&channel=${ROOM_CHANNEL}`,
  'trends',
];

export const inspection: ScaleCase = {
  name: 'inspection',
  title: 'Lists of channels and users, with three users for ten channels',
  unit: 'channel and answer',
  sizeName: 'channels',
  usualSize: 10_000,
  nodes: 3,
  async run(bed, size) {
    await publishAll(bed, size, (i) => ({ channel: `job:${i}`, data: SHORT_TEXT }));
    await Room.fill(bed, size * USERS_PER_CHANNEL, 'users');
    const times = new Map(QUESTIONS.map((question) => [question, [] as number[]]));
    let incomplete = 0;
    const measurement = await bed.measure(async () => {
      for (let round = 0; round < ROUNDS; round++) {
        for (const [question, ms] of times) {
          const beganAt = performance.now();
          incomplete += Math.sign((await bed.call<ClusterWide>('GET', `/v1/${question}`)).missing.length);
          ms.push(performance.now() - beganAt);
        }
      }
      return ROUNDS * QUESTIONS.length * size;
    });
    const { total } = await bed.call<ChannelList>('GET', '/v1/channels?match=job:*');
    const figures = [
      ...[...times].map(([question, ms]) => {
        return { name: `slowest ${question}`, value: percentiles(ms, 1)[0]!, unit: 'ms', goalMax: ANSWER_MAX_MS };
      }),
      { name: 'answers that lack a node', value: incomplete, goalMax: 0 },
      { name: 'channels not counted, or counted twice', value: Math.abs(size - total), goalMax: 0 },
    ];
    return { ...measurement, figures };
  },
};
