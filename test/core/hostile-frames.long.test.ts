/** Randomly corrupted frames never crash a node. `npm run fuzz` tests this for longer. */
import test from 'ava';
import { HostileMember } from './hostile-frames.js';

const FRAMES = 4_000;

/** All types of message between nodes, see lib/wire. Each must occur, or its decoder is not tested. */
const ALL_TYPES = [
  1, 2, 3, 4, 5, 6, 7, 8, 20, 21, 22, 23, 24, 43, 44, 45, 46, 48, 49, 50, 51, 56, 57, 58, 59, 60, 61, 62, 63, 80, 81,
  82, 100, 101, 102, 103, 104, 105, 106, 107, 108, 109, 120, 121, 122, 123, 124, 125, 160, 161, 162, 163, 164, 167, 168,
  169, 170, 179, 180, 181, 182, 183, 184, 185, 186, 187, 188, 189, 190, 200, 201, 202,
];

for (const seed of [1, 2]) {
  test(`randomly corrupted frames never crash a node, seed ${seed}`, (t) => {
    const member = new HostileMember(seed);
    while (member.sent < FRAMES) {
      if (member.sent % 500 === 0) member.causeTraffic();
      member.send();
    }
    t.deepEqual(
      [...member.messageTypes].map(Number).sort((a, b) => a - b),
      ALL_TYPES,
    );
    // the other nodes still accept messages
    for (const result of member.killAndPublish()) t.like(result, { ok: true });
  });
}
