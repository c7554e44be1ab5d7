/** Encodes a page of a pattern for a WebSocket with JSON. Readers at the same position are answered in turn, and share the work. */

import { historyJson } from '../../../wire/client/codec-json.js';
import type { ServerMessageOf } from '../../../wire/messages.js';
import { joinedTextFrame } from '../connections/frames.js';

type Page = ServerMessageOf<'history'>;

/** The page that was encoded last, and its JSON without the opening brace. */
let last: { readonly page: Page; readonly fields: Buffer } | undefined;

export function pageFrame(page: Page): Buffer {
  if (last === undefined || !isSame(last.page, page)) {
    const { type: _, ref: __, ...fields } = page;
    last = { page, fields: Buffer.from(historyJson(fields)).subarray(1) };
  }
  return joinedTextFrame(`{"type":"history","ref":${page.ref},`, last.fields);
}

function isSame(a: Page, b: Page): boolean {
  if (a.accessChangedAt !== b.accessChangedAt) return false;
  if (a.position !== b.position || a.gap || b.gap || a.messages.length !== b.messages.length) return false;
  return a.messages === b.messages || a.messages.every((message, i) => message === b.messages[i]);
}
