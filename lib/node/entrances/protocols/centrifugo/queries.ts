/** History and presence with the meaning that they have in Centrifugo, for its clients and for its server API. */

import { HalodError } from '../../../../base/errors.js';
import { LIMITS } from '../../../../base/limits.js';
import { type Entry, positionAfter } from '../../../../wire/entry/entry.js';
import { historyPlace } from '../../../../wire/position/after.js';
import { formatPosition, type Position, parsePosition } from '../../../../wire/position/position.js';
import { mergePositions } from '../../../../wire/position/shorten.js';
import type { Presence } from '../../../../wire/queries.js';
import { type CoreAccess, readHistory } from '../../../process/core-queries.js';
import { epochOf, formatEpoch, offsetOf, parseEpoch, positionAt, type StreamPosition } from './offsets.js';
import {
  anonymousInfoOf,
  type ClientInfo,
  infoOf,
  isPublication,
  type Publication,
  publicationOf,
} from './publication.js';

export interface PageRequest {
  /** 0 asks only for the offset and the epoch, and a negative number for as many messages as one answer may have. */
  readonly limit?: number | undefined;
  /** The page begins after this message, or before it with `reverse`. */
  readonly since?: { readonly offset?: number | undefined; readonly epoch?: string | undefined } | undefined;
  /** Newest first. */
  readonly reverse?: boolean | undefined;
}

/** `offset` is that of the channel's newest entry. */
export interface PublicationPage extends StreamPosition {
  readonly publications: readonly Publication[];
}

/** The most reads for one page, so that a channel full of deletions cannot keep a node busy. */
const READS_MAX = 16;

/** By the longest limits that any member is known to have. */
export function keepsHistory({ core }: CoreAccess, channel: string): boolean {
  return core.channels.store.limits.knownOf(channel).messages > 0;
}

/** The time for `formatEpoch`. It is never before the cluster's start, even if the clock was set back. */
export function epochTime(context: CoreAccess): number {
  const { clock } = context.core;
  return Math.max(clock.beganAt, clock.at(context.now()));
}

export async function readNewestPosition(context: CoreAccess, channel: string): Promise<Position> {
  return (await readHistory(context, channel, 'now', 1)).position;
}

/** @throws HalodError `gap` if messages after `since` are missing, `not-acceptable` if the channel keeps no history */
export async function queryHistory(
  context: CoreAccess,
  channel: string,
  { limit = 0, since, reverse = false }: PageRequest,
): Promise<PublicationPage> {
  if (!keepsHistory(context, channel)) throw new HalodError('not-acceptable', 'this channel keeps no history');
  const count = limit < 0 ? LIMITS.historyMessagesMax : Math.min(limit, LIMITS.historyMessagesMax);
  let newest = await readNewestPosition(context, channel);
  const epoch = parseEpoch(since?.epoch ?? '', context.core.clock.beganAt);
  // undefined without `since`; null if `since` stands for no position in this channel
  const from = since === undefined ? undefined : epoch && positionAt(since.offset ?? 0, epoch, newest.keys());
  if (from === null) throw unrecoverable();
  const read = reverse ? readBefore : readAfter;
  const entries = count === 0 ? [] : await read(context, channel, from && formatPosition(from), count);
  const positions = entries.map((entry) => parsePosition(positionAfter(entry)));
  newest = mergePositions(newest, positions.at(-1) ?? newest);
  const publications = entries.map((entry, i) => publicationOf(entry, offsetOf(positions[i]!, entry.logId)));
  // the epoch needs the logs oldest first, but a message's position names its own log before the earlier ones
  const logs = positions.flatMap(([own, ...others]) => [...others, own!].map(([log]) => log));
  newest = epochOf(newest, logs);
  if (reverse) publications.reverse();
  return { publications, offset: offsetOf(newest), epoch: formatEpoch(newest, epochTime(context)) };
}

async function readBefore(context: CoreAccess, channel: string, before: string | undefined, count: number) {
  return (await readHistory(context, channel, historyPlace({ before }), count)).entries.filter(isPublication);
}

/** Deletions and edits count towards the limit of a read, so a page may need several. @throws HalodError */
async function readAfter(context: CoreAccess, channel: string, from: string | undefined, count: number) {
  // messages already carry their edited data, so edits matter only to a reader that has earlier messages
  const isShown = (entry: Entry): boolean => isPublication(entry) && (from !== undefined || !entry.replaces);
  const shown: Entry[] = [];
  for (let after = from ?? 'start', reads = 0; shown.length < count && reads < READS_MAX; reads++) {
    const wanted = reads === 0 ? count : LIMITS.historyMessagesMax;
    const { entries, position, gap } = await readHistory(context, channel, after, wanted);
    if (gap && after !== 'start') throw unrecoverable();
    shown.push(...entries.filter(isShown));
    if (entries.length < wanted) break;
    after = formatPosition(position);
  }
  return shown.slice(0, count);
}

function unrecoverable(): HalodError {
  return new HalodError('gap', 'the messages after this offset are no longer there');
}

/** Each user counts as one client. */
export function presenceOf({ members, anonymous }: Presence): Record<string, ClientInfo> {
  const unnamed = Array.from({ length: Math.min(anonymous, LIMITS.presenceListedMax) }, (_, i) =>
    anonymousInfoOf(i + 1),
  );
  const all = [...unnamed, ...members.map(({ user, info }) => infoOf(user, info))];
  return Object.fromEntries(all.map((info) => [info.client, info]));
}

/** In Centrifugo all anonymous readers together count as one user. */
export function presenceStatsOf({ count, anonymous }: Presence): { num_clients: number; num_users: number } {
  return { num_clients: count + anonymous, num_users: count + Math.min(1, anonymous) };
}
