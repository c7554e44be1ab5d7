/** What a dead letter contains. Its data is the failed message, which may itself be a dead letter. */

import { LIMITS } from '../../../base/limits.js';
import { bufferOver } from '../../../wire/bytes.js';
import { entryJson, wireMessageOf } from '../../../wire/client/codec-json.js';
import { DEAD_LETTER_PREFIX } from '../../../wire/client/groups.js';
import type { Entry } from '../../../wire/entry/entry.js';
import { isData } from '../../../wire/json.js';
import type { Data } from '../../../wire/messages.js';
import type { PatternItem } from '../../../wire/peer/pattern-items.js';
import { isRetryChannel } from '../../log/storage/work/group-channels.js';
import { entryOf } from '../patterns/items.js';

/**
 * The result may exceed the limit for publishers, so that the largest message still fits when it is wrapped. If bytes do
 * not fit in base64, the result is bytes too: the other fields as a line of JSON, followed by the data.
 */
export function deadLetterDataOf(item: PatternItem): Data {
  const entry = entryOf(item)!;
  if (isRetryChannel(item.channel)) return entry.data;
  const json = entryJson(entry);
  if (Buffer.byteLength(json) <= LIMITS.entryDataBytesMax && isData(json)) return json;
  const fields = JSON.stringify({ ...wireMessageOf(entry), data: undefined });
  // a dead letter is not wrapped as bytes again, because `hasPassedThrough` could not look inside
  if (typeof entry.data === 'string' || isDeadLetter(item)) return fields;
  return Buffer.concat([Buffer.from(`${fields}\n`), entry.data]);
}

/** The message in a dead letter of either form. For other bytes, the result is not valid JSON. */
function jobJsonOf(data: Data): string {
  if (typeof data === 'string') return data;
  const bytes = bufferOver(data);
  const end = bytes.indexOf('}\n');
  return `${bytes.toString('utf8', 0, end)},"data":"${bytes.toString('base64', end + 2)}","encoding":"base64"}`;
}

/** The original message, if the item is a dead letter that is being run again. */
export function retriedJsonOf(item: PatternItem): string | undefined {
  const entry = isRetryChannel(item.channel) ? entryOf(item) : undefined;
  return entry && jobJsonOf(entry.data);
}

/** The channel of the job in a dead letter. Undefined for a job without its data, and for anything that no group has published. */
export function channelOfJob({ user, data }: Entry): string | undefined {
  const json = jobJsonOf(data);
  if (user !== '' || !isData(json)) return undefined;
  const job: Record<string, unknown> = JSON.parse(json) ?? {};
  const { id, channel, encoding, data: content } = job;
  const isBase64 = (text: unknown): boolean =>
    typeof text === 'string' && Buffer.from(text, 'base64').toString('base64') === text;
  const hasData = encoding === undefined ? content !== undefined : isBase64(content);
  return hasData && typeof id === 'string' && typeof channel === 'string' ? channel : undefined;
}

/** Whether a dead letter wraps a message of this other dead-letter channel, at any depth. */
export function hasPassedThrough(item: PatternItem, deadLetterChannel: string): boolean {
  const data = entryOf(item)?.data;
  if (typeof data !== 'string') return false;
  for (let inner = JSON.parse(data); isDeadLetter(inner); inner = inner.data)
    if (inner.channel === deadLetterChannel) return true;
  return false;
}

function isDeadLetter(message?: { readonly channel?: unknown } | null): boolean {
  return typeof message?.channel === 'string' && message.channel.startsWith(DEAD_LETTER_PREFIX);
}
