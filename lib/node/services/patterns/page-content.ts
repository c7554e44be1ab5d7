/** Turns the items of a page into messages and gaps. Readers share recent messages, so that their JSON is encoded once. */
import { ALL_CHANNELS, bytesOfItem, entryOf } from '../../../core/features/patterns/items.js';
import { HistoryMessage } from '../../../wire/client/codec-json.js';
import type { PatternGap } from '../../../wire/messages.js';
import type { PatternItem } from '../../../wire/peer/pattern-items.js';
import { formatPlace } from '../../../wire/position/pattern-position.js';

interface PageContent {
  readonly items: readonly PatternItem[];
  readonly channels: ReadonlySet<string>;
  readonly messages: readonly HistoryMessage[];
  readonly gaps: readonly PatternGap[];
}

/** Only the latest messages are cached, because keeping more would slow the garbage collector down. */
const SHARED_BYTES_MAX = 2 * 1024 * 1024;
let shared = { messages: new Map<PatternItem, HistoryMessage>(), bytes: 0 };
/** Readers that keep up are at the same position and are answered in turn, so they get the same page. */
let lastPage: PageContent | undefined;
/**
 * The cache is cleared after this time. Each item keeps its whole frame or segment in memory, so on a quiet node a few
 * items could retain many megabytes.
 */
const SHARED_MS = 1_000;

function forgetShared(): void {
  shared = { messages: new Map(), bytes: 0 };
  lastPage = undefined;
}

export function contentOf(items: readonly PatternItem[]): PageContent {
  if (lastPage?.items.length === items.length && lastPage.items.every((item, i) => item === items[i])) return lastPage;
  if (lastPage === undefined) setTimeout(forgetShared, SHARED_MS).unref();
  if (shared.bytes > SHARED_BYTES_MAX) shared = { messages: new Map(), bytes: 0 };
  const content = { items, channels: new Set<string>(), messages: [] as HistoryMessage[], gaps: [] as PatternGap[] };
  for (const item of items) {
    const { channel, gap } = item;
    if (channel !== ALL_CHANNELS) content.channels.add(channel);
    if (gap === undefined) content.messages.push(messageOf(item));
    else content.gaps.push({ channel, reason: gap, position: formatPlace(item) });
  }
  lastPage = content;
  return content;
}

function messageOf(item: PatternItem): HistoryMessage {
  let message = shared.messages.get(item);
  if (message === undefined) {
    message = new HistoryMessage(entryOf(item)!, formatPlace(item));
    shared.messages.set(item, message);
    shared.bytes += bytesOfItem(item);
  }
  return message;
}
