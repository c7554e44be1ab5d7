/**
 * Reads a Redis stream, without a consumer group. Redis skips dropped entries silently, so the position includes a
 * count of the entries before it, and each read compares that count with the stream's own counters.
 */
import { isUtf8 } from 'node:buffer';
import type { Connector, QueueBatch } from '../../config/source.js';
import type { QueueSettings } from '../connection.js';
import { type EntryContent, FieldCheck, SAMPLE_ENTRIES } from '../field-check.js';
import { type Fork, fingerprintOf, type Mark, type MarkFinding, Marks, reportOfFork } from '../marks.js';
import { PageSize } from '../page-size.js';
import { firstPositionOf } from '../start.js';
import { databaseOf, type RedisConnection, type RedisRole, redisConnector } from './redis-connection.js';
import { StreamStore } from './stream-store.js';

/** The positions of 1.0.0-rc.2 have only the first four fields. */
interface StreamPosition {
  readonly stream: string;
  /** The id of the last entry that was read. */
  readonly id: string;
  /** How many entries had been added up to that one; null while that is not known. */
  readonly count: number | null;
  /** How often the app's own ids have started over. It is part of message ids, so that a reused entry id gets a new one. */
  readonly epoch: number;
  /** The highest id that was read before the stream lost its end (a fork). A server whose clock is behind may reuse ids up to it. */
  readonly peak: string | undefined;
  readonly marks: Marks;
}

/** From XINFO STREAM. */
interface StreamInfo {
  readonly added: number;
  readonly length: number;
  readonly firstId: string | undefined;
  readonly lastId: string;
  readonly lastDeletedId: string;
}

type StreamEntry = readonly [id: Buffer, fields: readonly Buffer[]];

const BLOCK_MS = 1_000;
const ROLE_CHECK_MS = 1_000;
const BEFORE_ALL = '0-0';
/** Ids from here on are timestamps chosen by Redis, which keep rising in a new stream. Lower ids are an app's own counter. */
const FIRST_TIME_ID = '1000000000000-0';
/** The fingerprint of an entry of which only the id is known. It matches any content. */
const ANY_FINGERPRINT = '';
const NO_STREAM: StreamInfo = {
  added: 0,
  length: 0,
  firstId: undefined,
  lastId: BEFORE_ALL,
  lastDeletedId: BEFORE_ALL,
};
const REPLACED_REPORT = 'the stream was deleted or has lost its newest entries; any that were not read are gone';
const UNCHECKED_CAVEAT =
  'cannot check whether the server is a replica that has lost its primary; allow the command ROLE';

export async function streamConnector(stream: string, settings: QueueSettings): Promise<Connector> {
  const connect = await redisConnector(stream, settings);
  const [pageSize, fieldCheck] = [new PageSize(settings.messageSize), new FieldCheck(settings.channel)];
  const hasDbParameter = settings.url.path === '' && databaseOf(settings.url) !== 0;
  const firstPosition = await firstPositionOf(settings, async (signal): Promise<StreamPosition | undefined> => {
    const { lastId: id, added: count } = await infoAt(await connect(signal), stream);
    if (id === BEFORE_ALL) return undefined;
    return { ...beginningOf(stream, 0), id, count, marks: Marks.empty(1).with(id, ANY_FINGERPRINT) };
  });
  return {
    async *read(given, signal) {
      const connection = await connect(signal);
      let saved = given as StreamPosition | undefined;
      const isKnown = saved?.stream === stream;
      if (!isKnown) {
        const stored = (await new StreamStore(connection, stream, settings).load()) as StreamPosition | undefined;
        saved = stored ?? (await firstPosition(signal)) ?? saved;
      }
      const position = positionOf(stream, saved, hasDbParameter);
      if (!isKnown) yield { entries: [], position };
      const reader = new StreamReader(connection, position, pageSize, fieldCheck);
      for (;;) {
        yield await reader.next();
        await reader.waitForEntries();
      }
    },
    needsStore: settings.needsStore,
    async openStore(signal) {
      return new StreamStore(await connect(signal), stream, settings);
    },
  };
}

/** 1.0.0-rc.2 ignored the parameter `db`, so if that is set, a position of that release belongs to another database. */
function positionOf(stream: string, saved: StreamPosition | undefined, hasDbParameter: boolean): StreamPosition {
  if (saved?.stream !== stream || (saved.marks === undefined && hasDbParameter))
    return beginningOf(stream, saved === undefined ? 0 : saved.epoch + 1);
  if (saved.marks !== undefined) return { ...saved, marks: Marks.from(saved.marks) };
  return { ...saved, marks: saved.id === BEFORE_ALL ? Marks.empty() : Marks.empty(1).with(saved.id, ANY_FINGERPRINT) };
}

function beginningOf(stream: string, epoch: number): StreamPosition {
  return { stream, id: BEFORE_ALL, count: null, epoch, peak: undefined, marks: Marks.empty() };
}

class StreamReader {
  readonly #connection: RedisConnection;
  readonly #stream: string;
  readonly #pageSize: PageSize;
  readonly #fieldCheck: FieldCheck;
  #position: StreamPosition;
  #role: RedisRole = 'primary';
  #roleCheckAt = 0;
  #isHistoryChecked = false;
  #hasMore = false;

  constructor(connection: RedisConnection, position: StreamPosition, pageSize: PageSize, fieldCheck: FieldCheck) {
    this.#connection = connection;
    this.#stream = position.stream;
    this.#position = position;
    this.#pageSize = pageSize;
    this.#fieldCheck = fieldCheck;
  }

  async next(): Promise<QueueBatch<StreamPosition>> {
    if (performance.now() >= this.#roleCheckAt) {
      this.#roleCheckAt = performance.now() + ROLE_CHECK_MS;
      this.#role = await this.#connection.role();
    }
    const info = await infoAt(this.#connection, this.#stream);
    const from = this.#position;
    const hasGoneBack = info.added < (from.count ?? 0) || (info !== NO_STREAM && isBefore(info.lastId, from.id));
    const hasUnread = isBefore(from.id, info.lastId);
    const [{ page, isFull }, lastReadEntry] = await Promise.all([
      hasUnread ? this.#readPage(info) : { page: [], isFull: false },
      // the stream may have been replaced without a new connection
      hasUnread ? this.#entryAt(from.marks.newest?.place ?? BEFORE_ALL) : undefined,
    ]);
    const isLastReadEntryReplaced =
      hasUnread && from.marks.newest && findingOf(from.marks.newest, lastReadEntry, info) === 'other';
    const mustCheck = !this.#isHistoryChecked || hasGoneBack || isLastReadEntryReplaced;
    const reset = mustCheck ? await this.#checkHistory(info, hasGoneBack) : null;
    const batch = reset ?? batchOf(from, info, page, isFull);
    await this.#fieldCheck.check(batch.entries, () => this.#readNewest());
    this.#position = batch.position ?? batch.entries.at(-1)?.position ?? from;
    this.#hasMore = isFull;
    if (info === NO_STREAM)
      return { ...batch, caveat: `the stream ${this.#stream} does not exist; waiting for its first entry` };
    return { ...batch, caveat: this.#role === 'unchecked' ? UNCHECKED_CAVEAT : undefined };
  }

  async waitForEntries(): Promise<void> {
    const command = ['XREAD', 'COUNT', '1', 'BLOCK', String(BLOCK_MS), 'STREAMS', this.#stream, this.#position.id];
    if (!this.#hasMore) await this.#connection.send(command);
  }

  /** Reads only up to `lastId`, so that the page agrees with the counters. */
  #readPage({ lastId }: StreamInfo): Promise<{ page: StreamEntry[]; isFull: boolean }> {
    const read = async (size: number) => {
      const range = ['XRANGE', this.#stream, `(${this.#position.id}`, lastId, 'COUNT', String(size)];
      const page = await this.#connection.sendForBytes<StreamEntry[]>(range);
      return { page, isFull: page.length === size };
    };
    return this.#pageSize.read(read, ({ isFull }) => isFull);
  }

  async #readNewest(): Promise<EntryContent[]> {
    const range = ['XREVRANGE', this.#stream, '+', '-', 'COUNT', String(SAMPLE_ENTRIES)];
    return (await this.#connection.sendForBytes<StreamEntry[]>(range)).map(([, bytes]) => contentOf(bytes));
  }

  async #entryAt(id: string): Promise<StreamEntry | undefined> {
    return (await this.#connection.sendForBytes<StreamEntry[]>(['XRANGE', this.#stream, id, id]))[0];
  }

  /** Returns a batch that moves the position, or null if the history is the same. */
  async #checkHistory(info: StreamInfo, hasGoneBack: boolean): Promise<QueueBatch<StreamPosition> | null> {
    const from = this.#position;
    // a stream that is missing may yet be restored, so it is checked once it is back
    this.#isHistoryChecked = info !== NO_STREAM;
    const isLaggingReplica = hasGoneBack && (await this.#connection.role()) === 'replica';
    const fork =
      info === NO_STREAM ? null : await from.marks.findFork((marks) => this.#lookUp(marks, isLaggingReplica));
    if (fork !== null) return afterFork(from, fork, info);
    if (isLaggingReplica) throw new Error('the server is a replica that lacks entries that were read; use the primary');
    if (!hasGoneBack) return null;
    const hasTimestampIds = isTimestampId(from.id) && (info === NO_STREAM || isTimestampId(info.lastId));
    const id = info !== NO_STREAM && isBefore(info.lastId, from.id) ? info.lastId : from.id;
    const position = hasTimestampIds ? { ...from, id, count: null } : beginningOf(from.stream, from.epoch + 1);
    return { entries: [], position, lost: REPLACED_REPORT };
  }

  /** `mayCatchUp`: entries beyond the end of the stream may still come. */
  async #lookUp(marks: readonly Mark[], mayCatchUp: boolean): Promise<MarkFinding[]> {
    const entries = await Promise.all(marks.map(({ place }) => this.#entryAt(place)));
    // read the counters last, so that they account for whatever was trimmed meanwhile
    const info = await infoAt(this.#connection, this.#stream);
    return marks.map((mark, i) =>
      mayCatchUp && entries[i] === undefined ? 'gone' : findingOf(mark, entries[i], info),
    );
  }
}

function infoAt(connection: RedisConnection, stream: string): Promise<StreamInfo> {
  return connection.send<unknown[]>(['XINFO', 'STREAM', stream]).then(infoOf, noStreamOrThrow);
}

function noStreamOrThrow(error: Error): StreamInfo {
  if (error.message.includes('no such key')) return NO_STREAM;
  throw error;
}

function infoOf(list: readonly unknown[]): StreamInfo {
  if (!list.includes('entries-added'))
    throw new Error('a source needs Redis 7 or later, which counts the entries of a stream');
  const value = (name: string): unknown => list[list.indexOf(name) + 1];
  return {
    added: value('entries-added') as number,
    length: value('length') as number,
    firstId: (value('first-entry') as readonly [id: string] | null)?.[0],
    lastId: value('last-generated-id') as string,
    lastDeletedId: value('max-deleted-entry-id') as string,
  };
}

function findingOf({ place, fingerprint }: Mark, entry: StreamEntry | undefined, info: StreamInfo): MarkFinding {
  if (entry !== undefined)
    return fingerprint === ANY_FINGERPRINT || fingerprint === fingerprintOf(entry[1]) ? 'same' : 'other';
  if (isBefore(info.lastId, place)) return 'other';
  const isTrimmed = info.firstId === undefined || isBefore(place, info.firstId);
  const mayBeDeleted = !isBefore(info.lastDeletedId, place);
  return isTrimmed || mayBeDeleted ? 'gone' : 'other';
}

function afterFork(from: StreamPosition, fork: Fork, { lastId }: StreamInfo): QueueBatch<StreamPosition> {
  const { validMarks, after: lastValid, firstInvalid, unsure } = fork;
  const hasTimestampIds = isTimestampId(from.id) && isTimestampId(lastId);
  // entries with a timestamp before that of the first lost entry have already been read
  const idByTime = isBefore(lastId, firstInvalid.place) ? lastId : firstInvalid.place;
  const id = hasTimestampIds && unsure > 0 ? idByTime : lastValid?.place;
  const peak = from.peak !== undefined && isBefore(from.id, from.peak) ? from.peak : from.id;
  const position = {
    ...beginningOf(from.stream, hasTimestampIds ? from.epoch : from.epoch + 1),
    ...(id !== undefined && { id, marks: validMarks }),
    ...(hasTimestampIds && { peak }),
  };
  const repeated = hasTimestampIds || id === undefined ? 0 : unsure;
  return { entries: [], position, lost: reportOfFork('the stream', id, repeated) };
}

function batchOf(
  from: StreamPosition,
  info: StreamInfo,
  page: readonly StreamEntry[],
  isFull: boolean,
): QueueBatch<StreamPosition> {
  // how many entries were added before the page; a page that is not full ends with the stream's last entry
  const count = isFull ? countBefore(from, info) : info.added - page.length;
  const missing = count === null || from.count === null ? 0 : count - from.count;
  const { stream, epoch } = from;
  let { marks, peak } = from;
  const entries = page.map(([idBytes, bytes], i) => {
    const [id, fingerprint] = [idBytes.toString(), fingerprintOf(bytes)];
    marks = marks.with(id, fingerprint);
    if (peak !== undefined && isBefore(peak, id)) peak = undefined;
    const position = { stream, id, count: count === null ? null : count + i + 1, epoch, peak, marks };
    const { json, fields } = contentOf(bytes);
    const epochSuffix = epoch === 0 ? '' : `.${epoch}`;
    const reuseSuffix = peak === undefined ? '' : `.${fingerprint}`;
    return { id: `${id}${epochSuffix}${reuseSuffix}`, json, fields, position };
  });
  return {
    entries,
    lag: count === null ? info.length - page.length : Math.max(0, info.added - count - page.length),
    ...(missing > 0 && {
      lost: `the stream dropped ${missing} unread ${missing === 1 ? 'entry' : 'entries'} after ${from.id}`,
    }),
    ...(missing < 0 && { lost: REPLACED_REPORT }),
    ...(page.length === 0 && count !== from.count && { position: { ...from, count } }),
  };
}

/** `list` alternates between names and values. */
function contentOf(list: readonly Buffer[]): Required<EntryContent> {
  const pairs: [string, string][] = [];
  for (let at = 0; at < list.length; at += 2) pairs.push([list[at]!.toString(), list[at + 1]!.toString()]);
  const fields = Object.fromEntries(pairs);
  // as text, different invalid bytes would look the same, so they are passed on as bytes, for which the node skips the entry
  return { json: list.find((part) => !isUtf8(part)) ?? fields['data'] ?? JSON.stringify(fields), fields };
}

/** How many entries were ever added before the first unread entry that the stream still has; null if that is unknown. */
function countBefore({ id, count }: StreamPosition, { added, length, firstId }: StreamInfo): number | null {
  return isBefore(id, firstId!) ? added - length : count;
}

function isTimestampId(id: string): boolean {
  return !isBefore(id, FIRST_TIME_ID);
}

function isBefore(id: string, other: string): boolean {
  const [ms, seq] = id.split('-').map(BigInt);
  const [otherMs, otherSeq] = other.split('-').map(BigInt);
  return ms === otherMs ? seq! < otherSeq! : ms! < otherMs!;
}
