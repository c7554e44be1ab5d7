/**
 * A fourth node joins while messages are published to a large room. The work is that of moving its share of the readers to it,
 * with these messages and the join itself.
 */
import { setTimeout as pause } from 'node:timers/promises';
import type { Figure } from '../../../harness/figures.js';
import { mean } from '../../../harness/stats.js';
import type { ScaleBed } from '../bed.js';
import type { Outcome, ScaleCase } from '../case.js';
import { Room } from '../room.js';
import { disconnectCount, eventsOptions } from './events.js';

const OFF_SHARE_MAX_PERCENT = 10;
const PUBLISH_PAUSE_MS = 1_000;
/** The moves are over when there was none during this many messages. */
const CALM_MESSAGES = 3;
const MESSAGES_MAX = 60;

const READERS = { unit: 'moved reader', sizeName: 'readers', usualSize: 3_000, nodes: 3, isSpread: true };

/** All readers first connect to the same node. */
export const crowd: ScaleCase = {
  ...READERS,
  name: 'crowd',
  title: 'An anonymous crowd, and a fourth node that joins',
  async run(bed, size) {
    const room = await Room.fill(bed, size, 'anonymous', bed.cluster.urls.slice(0, 1));
    const onThree = offShare(await room.clientsPerNode());
    const redirects = { name: 'redirects per reader', value: (await room.count('redirects')) / size };
    const outcome = await join(bed, room, size);
    return { ...outcome, figures: [onThree, redirects, ...outcome.figures] };
  },
};

export const users: ScaleCase = {
  ...READERS,
  name: 'users',
  title: 'Users with a channel each, and a fourth node that joins',
  run: async (bed, size) => join(bed, await Room.fill(bed, size, 'users'), size),
};

export const followedUsers: ScaleCase = {
  ...users,
  name: 'followed-users',
  title: 'The same while the app follows who is online',
  options: eventsOptions,
  async run(bed, size) {
    const before = disconnectCount();
    const outcome = await join(bed, await Room.fill(bed, size, 'users'), size);
    const gone = { name: 'users that were taken for gone', value: disconnectCount() - before, goalMax: 0 };
    return { ...outcome, figures: [...outcome.figures, gone] };
  },
};

async function join(bed: ScaleBed, room: Room, size: number): Promise<Required<Outcome>> {
  const measurement = await bed.measure(async () => {
    await bed.addNode();
    let moves = 0;
    for (let sent = 0, calm = 0; sent < MESSAGES_MAX && (moves === 0 || calm < CALM_MESSAGES); sent++) {
      await room.publish();
      await pause(PUBLISH_PAUSE_MS);
      const before = moves;
      moves = await room.count('moves');
      calm = moves === before ? calm + 1 : 0;
    }
    return moves;
  });
  const moved = { name: 'readers that moved', value: (100 * (await room.count('moves'))) / size, unit: '%' };
  return { ...measurement, figures: [offShare(await room.clientsPerNode()), moved, ...(await room.figures())] };
}

function offShare(clients: readonly number[]): Figure {
  const share = mean(clients);
  const value = (100 * Math.max(...clients.map((count) => Math.abs(count - share)))) / share;
  const name = `furthest from its share, of ${clients.length} nodes (${clients.join(', ')})`;
  return { name, value, unit: '%', goalMax: OFF_SHARE_MAX_PERCENT };
}
