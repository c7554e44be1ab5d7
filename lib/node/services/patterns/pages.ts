/** Reads a page of a pattern, or of its state (the values of its keys), and leaves out what the reader may not see. */

import { type ErrorCode, HalodError } from '../../../base/errors.js';
import { LIMITS } from '../../../base/limits.js';
import type { ClientAccess } from '../../../core/clients/access/revocations.js';
import { accountOf } from '../../../core/delivery/grants.js';
import { ALL_CHANNELS } from '../../../core/features/patterns/items.js';
import type { PatternStatePage } from '../../../core/features/patterns/questions.js';
import type { PatternPage } from '../../../core/features/patterns/reads.js';
import { HistoryMessage } from '../../../wire/client/codec-json.js';
import { checkPattern, type PageAnswer } from '../../../wire/client/pattern-pages.js';
import type { ReadingContext } from '../../access/reading.js';
import { type CoreAccess, query } from '../../process/core-queries.js';
import type { Stats } from '../../process/stats.js';
import type { Trend } from '../inspection/trend.js';
import { readableChannels } from './access.js';
import { contentOf } from './page-content.js';

const STATE = /^state(?:$|-)/;
/** A cursor of the core has up to three parts. The third is the channel at which the next page begins. */
const CURSOR_CHANNEL = /^\S+ \S+ (.+)$/s;

/** The errors of a read which say that this node cannot serve the pattern for now. */
export const UNSERVED: ReadonlySet<ErrorCode> = new Set(['unavailable', 'copies', 'timeout']);

export interface PatternContext extends CoreAccess, ReadingContext {
  readonly stats: Stats;
  readonly trend: Trend;
}

/** Withdraws the reads of a reader that has gone. It is cheaper than an AbortSignal, whose listeners would change for each page. */
export class PendingReads extends Set<() => void> {
  isClosed = false;

  close(): void {
    this.isClosed = true;
    for (const abort of this) abort();
  }
}

export interface PatternReading<Context extends PatternContext = PatternContext> {
  readonly context: Context;
  readonly client: ClientAccess;
  readonly match: string;
  readonly pendingReads: PendingReads;
  /** The wall-clock time since which the client has been reading continuously. The default is the start of this request. */
  readonly since?: number;
  /** Called once the client is authorized, before the wait for a page begins. */
  onAllowed?(): void;
}

export interface ReadPage extends PageAnswer {
  readonly messages: readonly HistoryMessage[];
}

/** `after` may also be `state`, or the position of a page of the state. @throws HalodError */
export function readPageOrState(
  reading: PatternReading,
  after: string,
  waitMs: number,
  limit?: number,
): Promise<ReadPage> {
  return STATE.test(after) ? readStatePage(reading, after) : readPage(reading, after, waitMs, limit);
}

/** @throws HalodError */
export async function readPage(
  reading: PatternReading,
  after: string,
  waitMs: number,
  limit: number = LIMITS.patternPageMax,
): Promise<ReadPage> {
  const { context, client, match } = reading;
  checkPattern(match);
  await readableChannels(client, match, [], context); // throws if the pattern is forbidden
  reading.onAllowed?.();
  const readingMs = reading.since === undefined ? 0 : Date.now() - reading.since;
  const beganAt = Math.floor(context.core.clock.at(context.now())) - readingMs;
  // the core answers `now` at once, so a reader that wants to wait needs a second read from that position
  const from = after === 'now' && waitMs > 0 ? (await readItems(reading, after, 0, 1)).position : after;
  const { items, position } = await readItems(reading, from, waitMs, Math.min(limit, LIMITS.patternPageMax));
  const all = contentOf(items);
  const allowed = await readableChannels(client, match, all.channels, context);
  const isAllowed = ({ channel }: { readonly channel: string }): boolean =>
    channel === ALL_CHANNELS || allowed.has(channel);
  const messages = allowed.size === all.channels.size ? all.messages : all.messages.filter(isAllowed);
  const gaps = all.gaps.filter(isAllowed);
  context.stats.deliveries += messages.length;
  // older messages do not count towards the delivery latency, because they were waiting for the reader
  for (const { entry } of messages) if (entry.time >= beganAt) context.trend.onDelivery(entry.time);
  context.stats.patternGaps += gaps.length;
  for (const { channel, reason } of gaps) context.userLog.onGap(client.user, channel || match, reason);
  const page = { messages, position, gap: gaps.length > 0, ...(gaps.length > 0 && { gaps }) };
  const accessChangedAt = context.core.permissions.accessChangedAt(client);
  return accessChangedAt === undefined ? page : { ...page, accessChangedAt };
}

function readItems(reading: PatternReading, after: string, waitMs: number, limit: number): Promise<PatternPage> {
  const { context, client, match, pendingReads } = reading;
  const user = accountOf(client.user, client.grants);
  return query<PatternPage>(context, (core, answer, now) => {
    if (pendingReads.isClosed) throw readerGone();
    const abort = (): void => {
      withdraw();
      answer({ ok: false, error: readerGone().toBody() });
    };
    const done: typeof answer = (result) => {
      pendingReads.delete(abort);
      answer(result);
    };
    const read = { choice: { names: [match], isLiteral: false }, after, limit, waitMs, user };
    const withdraw = core.readPattern(read, done, now);
    pendingReads.add(abort);
  });
}

/** @throws HalodError */
export async function readStatePage(reading: PatternReading, after: string): Promise<ReadPage> {
  const { context, client, match, pendingReads } = reading;
  checkPattern(match);
  await readableChannels(client, match, [], context); // throws if the pattern is forbidden
  const choice = { names: [match], isLiteral: false };
  const shown: HistoryMessage[] = [];
  for (let cursor = after.replace(STATE, ''); !pendingReads.isClosed;) {
    const { entries, next } = await query<PatternStatePage>(context, (core, answer, now) =>
      core.readPatternState(choice, cursor, answer, now),
    );
    const cursorChannels = CURSOR_CHANNEL.exec(next ?? '')?.slice(1) ?? [];
    const channels = [...entries.map(({ channel }) => channel), ...cursorChannels];
    const allowed = await readableChannels(client, match, channels, context);
    for (const entry of entries) if (allowed.has(entry.channel)) shown.push(new HistoryMessage(entry));
    if (next === undefined) return { messages: shown, position: '', gap: false };
    // a cursor must not tell the reader the name of a channel that it may not read
    if (cursorChannels.every((channel) => allowed.has(channel)))
      return { messages: shown, position: `state-${next}`, gap: false, more: true };
    cursor = next;
  }
  throw readerGone();
}

function readerGone(): HalodError {
  return new HalodError('bad-request', 'the connection was closed');
}

/** Messages from before a reader began are like missed messages, so they count towards the reader's limits. */
export function bytesPublishedBefore({ messages }: ReadPage, time: number): number {
  return messages.reduce((sum, message) => (message.time < time ? sum + message.json.length : sum), 0);
}
