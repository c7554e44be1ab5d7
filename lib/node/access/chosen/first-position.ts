/** Finds the position from which a user reads a channel that the app has added. */
import { positionAfter } from '../../../wire/entry/entry.js';
import { historyPlace } from '../../../wire/position/after.js';
import { formatPosition } from '../../../wire/position/position.js';
import { type CoreAccess, readHistory } from '../../process/core-queries.js';

/** The time comes from another node's clock, and a message too many is better than one too few. */
const CLOCK_MARGIN_MS = 250;
/** Most channels have no new message, so the first page is small. */
const PAGE_SIZES = [1, 10, 100, 1_000];

/** @throws HalodError */
export async function positionNow(context: CoreAccess, channel: string): Promise<string> {
  return formatPosition((await readHistory(context, channel, 'now', 1)).position);
}

/** The position shortly before `time`, but not before `earliest`. Both are times of the wall clock. @throws HalodError */
export async function positionAtTime(
  context: CoreAccess,
  channel: string,
  time: number,
  earliest: number,
): Promise<string> {
  const clusterAheadMs = context.core.clock.at(context.now()) - Date.now();
  const from = Math.floor(Math.max(time - CLOCK_MARGIN_MS, earliest) + clusterAheadMs);
  let position: string | undefined;
  let before: string | undefined;
  for (const limit of PAGE_SIZES) {
    const page = await readHistory(context, channel, historyPlace({ before }), limit);
    const oldest = page.entries.find((entry) => entry.time >= from);
    if (oldest === undefined) return position ?? formatPosition(page.position);
    position = `1~${oldest.logId}.${(oldest.s - 1).toString(36)}${oldest.others}`;
    if (oldest !== page.entries[0]) return position;
    before = positionAfter(oldest);
  }
  // the channel is too busy to search, so the client reads all that is kept
  return '1~';
}
