/** What a dead letter contains. Its data is the failed message, which may itself be a dead letter. */

import { LIMITS } from '../../../base/limits.js';
import { entryJson, wireMessageOf } from '../../../wire/client/codec-json.js';
import { isData } from '../../../wire/json.js';
import type { PatternItem } from '../../../wire/peer/pattern-items.js';
import { entryOf } from '../patterns/items.js';
import { DEAD_LETTER_PREFIX } from './names.js';

/** The result may exceed the limit for publishers, so that the largest message still fits when it is wrapped and in base64. */
export function deadLetterDataOf(item: PatternItem): string {
  const entry = entryOf(item);
  if (entry === undefined) return JSON.stringify({ channel: item.channel, gap: item.gap });
  const json = entryJson(entry);
  const fits = Buffer.byteLength(json) <= LIMITS.entryDataBytesMax && isData(json);
  return fits ? json : JSON.stringify({ ...wireMessageOf(entry), data: undefined });
}

/** Whether the item is in this dead-letter channel, or wraps a message of that channel at any depth. */
export function hasPassedThrough(item: PatternItem, deadLetterChannel: string): boolean {
  if (item.channel === deadLetterChannel) return true;
  if (!isDeadLetter(item)) return false;
  const data = entryOf(item)?.data;
  if (typeof data !== 'string') return false;
  for (let inner = JSON.parse(data); isDeadLetter(inner); inner = inner.data)
    if (inner.channel === deadLetterChannel) return true;
  return false;
}

function isDeadLetter(message?: { readonly channel?: unknown } | null): boolean {
  return typeof message?.channel === 'string' && message.channel.startsWith(DEAD_LETTER_PREFIX);
}
