/**
 * Reads a Redis stream, without a consumer group. Redis skips dropped entries silently, so the position counts the entries up to
 * it, and each read compares that with the stream's own counters.
 */
import { isUtf8 } from 'node:buffer';
import type { SourceBatch } from '../../config/source.js';
import { ANSWER_TIMEOUT_MS, loadLibrary } from './client-library.js';
import type { Source } from './read-ahead.js';

interface StreamPosition {
  readonly stream: string;
  /** The id of the last entry that was read. */
  readonly id: string;
  /** How many entries had been added up to that one; null while that is not known. */
  readonly count: number | null;
  /** How often the stream's ids have begun again. It keeps the ids of the messages apart. */
  readonly epoch: number;
}

/** From XINFO STREAM. */
interface StreamInfo {
  readonly added: number;
  readonly length: number;
  readonly firstId: string | undefined;
  readonly lastId: string;
}

type StreamEntry = readonly [id: Buffer, fields: readonly Buffer[]];

const PAGE_ENTRIES = 500;
const BLOCK_MS = 1_000;
const BEFORE_ALL = '0-0';
/** Ids from here on are times, as Redis chooses them, and so keep rising in a new stream. Lower ones are an app's counter. */
const FIRST_TIME_ID = '1000000000000-0';
const NO_STREAM: StreamInfo = { added: 0, length: 0, firstId: undefined, lastId: BEFORE_ALL };
const REPLACED = 'the stream was deleted or has lost its newest entries; any that were not read are gone';

export async function streamReader(url: string, stream: string, warn: (text: string) => void): Promise<Source['read']> {
  const { createClient, RESP_TYPES } = await loadLibrary('Redis', 'redis@6', () => import('redis'));
  const asBytes = { typeMapping: { [RESP_TYPES.BLOB_STRING]: Buffer } };
  let hasLooked = false;
  return async function* (saved, signal) {
    const socket = {
      reconnectStrategy: false,
      connectTimeout: ANSWER_TIMEOUT_MS,
      socketTimeout: ANSWER_TIMEOUT_MS,
    } as const;
    const client = createClient({ url, RESP: 2, socket });
    // the command that waits fails too
    client.on('error', () => undefined);
    const close = (): void => void (client.isOpen && client.destroy());
    signal.addEventListener('abort', close);
    try {
      await client.connect();
      let position = saved as StreamPosition | undefined;
      if (position?.stream !== stream)
        position = { stream, id: BEFORE_ALL, count: null, epoch: position ? position.epoch + 1 : 0 };
      for (;;) {
        const info = await client.sendCommand<unknown[]>(['XINFO', 'STREAM', stream]).then(infoOf, noStreamOr);
        if (!hasLooked && info === NO_STREAM) warn(`the stream ${stream} does not exist; waiting for its first entry`);
        hasLooked = true;
        // only entries that the counters include
        const range: string[] = ['XRANGE', stream, `(${position.id}`, info.lastId, 'COUNT', String(PAGE_ENTRIES)];
        const page = isBefore(position.id, info.lastId) ? await client.sendCommand<StreamEntry[]>(range, asBytes) : [];
        const batch = batchOf(position, info, page);
        yield batch;
        position = batch.position ?? batch.entries.at(-1)?.position ?? position;
        if (page.length < PAGE_ENTRIES)
          await client.sendCommand(['XREAD', 'COUNT', '1', 'BLOCK', String(BLOCK_MS), 'STREAMS', stream, position.id]);
      }
    } finally {
      close();
    }
  };
}

function noStreamOr(error: Error): StreamInfo {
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
  };
}

function batchOf(from: StreamPosition, info: StreamInfo, page: readonly StreamEntry[]): SourceBatch<StreamPosition> {
  if (info.added < (from.count ?? 0) || (info !== NO_STREAM && isBefore(info.lastId, from.id)))
    return afterReset(from, info);
  const count = countBefore(from, info, page.length);
  const missing = count === null || from.count === null ? 0 : count - from.count;
  const entries = page.map(([idBytes, bytes], i) => {
    const id = idBytes.toString();
    const fields = fieldsOf(bytes);
    const position = { stream: from.stream, id, count: count === null ? null : count + i + 1, epoch: from.epoch };
    return {
      id: from.epoch === 0 ? id : `${id}.${from.epoch}`,
      // as text, different invalid bytes would look the same, so they are passed on and the entry is skipped
      json: bytes.find((part) => !isUtf8(part)) ?? fields['data'] ?? JSON.stringify(fields),
      fields,
      position,
    };
  });
  return {
    entries,
    lag: count === null ? info.length - page.length : Math.max(0, info.added - count - page.length),
    ...(missing > 0 && {
      lost: `the stream dropped ${missing} unread ${missing === 1 ? 'entry' : 'entries'} after ${from.id}`,
    }),
    ...(missing < 0 && { lost: REPLACED }),
    ...(page.length === 0 && count !== from.count && { position: { ...from, count } }),
  };
}

/** `list` has names and values in turn. */
function fieldsOf(list: readonly Buffer[]): Record<string, string> {
  const pairs: [string, string][] = [];
  for (let at = 0; at < list.length; at += 2) pairs.push([list[at]!.toString(), list[at + 1]!.toString()]);
  return Object.fromEntries(pairs);
}

/** How many entries were added before those that the stream has after the position. */
function countBefore(
  { id, count }: StreamPosition,
  { added, length, firstId }: StreamInfo,
  pageLength: number,
): number | null {
  if (pageLength < PAGE_ENTRIES) return added - pageLength;
  return isBefore(id, firstId!) ? added - length : count;
}

/** The stream has fewer entries than were read: it was deleted, or Redis has restarted from an older state. */
function afterReset(from: StreamPosition, info: StreamInfo): SourceBatch<StreamPosition> {
  const hasTimes = !isBefore(from.id, FIRST_TIME_ID) && (info === NO_STREAM || !isBefore(info.lastId, FIRST_TIME_ID));
  const id = info !== NO_STREAM && isBefore(info.lastId, from.id) ? info.lastId : from.id;
  const position = hasTimes
    ? { ...from, id, count: null }
    : { ...from, id: BEFORE_ALL, count: null, epoch: from.epoch + 1 };
  return { entries: [], position, lost: REPLACED };
}

function isBefore(id: string, other: string): boolean {
  const [ms, seq] = id.split('-').map(BigInt);
  const [otherMs, otherSeq] = other.split('-').map(BigInt);
  return ms === otherMs ? seq! < otherSeq! : ms! < otherMs!;
}
