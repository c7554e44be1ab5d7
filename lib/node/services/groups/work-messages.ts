/** Converts the items of a batch to what a worker receives. A retried dead letter is unwrapped to its original message. */
import { retriedJsonOf } from '../../../core/features/groups/dead-letters.js';
import { entryOf } from '../../../core/features/patterns/items.js';
import { entryJson, wireMessageOf } from '../../../wire/client/codec-json.js';
import type { GroupBatch } from '../../../wire/client/groups.js';
import type { WireMessage } from '../../../wire/messages.js';
import type { PatternItem } from '../../../wire/peer/pattern-items.js';
import { batchJson } from './batch-json.js';

export function workMessageOf(item: PatternItem): WireMessage {
  const json = retriedJsonOf(item);
  if (json === undefined) return wireMessageOf(entryOf(item)!);
  const { encoding, ...message } = JSON.parse(json) as WireMessage & { encoding?: string };
  return encoding === 'base64' ? { ...message, data: Buffer.from(message.data as string, 'base64') } : message;
}

export function workJsonOf({ messages, ...others }: GroupBatch<PatternItem>): string | Uint8Array {
  if (messages.every((item) => retriedJsonOf(item) === undefined)) return batchJson(messages, others);
  const texts = messages.map((item) => retriedJsonOf(item) ?? entryJson(entryOf(item)!));
  return `{"messages":[${texts.join(',')}],${JSON.stringify(others).slice(1)}`;
}
