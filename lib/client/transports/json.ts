/**
 * Encodes and decodes JSON frames for the client. Data to publish is already JSON text, which is inserted unchanged, or bytes,
 * which are sent as base64.
 */

import { HalodError } from '../../base/errors.js';
import { decodeBase64, encodeBase64 } from '../../wire/base64.js';
import { fieldsOfKind } from '../../wire/message-kind.js';
import type { ClientMessage, PublishItem, ServerMessage, WireMessage } from '../../wire/messages.js';

export function encodeMessage(message: ClientMessage): string {
  if (message.type !== 'publish') return JSON.stringify(message);
  return `{"type":"publish","ref":${message.ref},"messages":${encodeItems(message.messages)}}`;
}

export function encodeItems(items: readonly PublishItem[]): string {
  return `[${items.map(encodeItem).join()}]`;
}

function encodeItem({ data, kind, ...fields }: PublishItem): string {
  const isText = typeof data === 'string';
  const head = JSON.stringify({ ...fields, ...fieldsOfKind(kind), ...(isText ? {} : { encoding: 'base64' }) });
  // the data goes in before the closing brace
  return `${head.slice(0, -1)},"data":${isText ? data : `"${encodeBase64(data)}"`}}`;
}

/** A frame is one message or a list of them. @throws HalodError `bad-json` */
export function decodeFrame(
  text: string,
  parse: (text: string) => unknown = JSON.parse,
): ServerMessage | ServerMessage[] {
  let frame: unknown;
  try {
    frame = parse(text);
  } catch {
    // refused below
  }
  if (typeof frame === 'object' && frame !== null) return frame as ServerMessage | ServerMessage[];
  throw new HalodError('bad-json', 'the node sent no valid message');
}

/** Decodes data that was sent as base64. Returns the same object if there is nothing to decode. */
export function decodeData<T extends WireMessage>(message: T & { readonly encoding?: string }): T {
  if (message.encoding !== 'base64') return message;
  const { encoding: _, ...rest } = message;
  return { ...rest, data: decodeBase64(message.data as string) } as unknown as T;
}

export function decodeAllData(message: ServerMessage): ServerMessage {
  if (message.type === 'message') return decodeData(message);
  if (message.type !== 'history') return message;
  const { messages, edited } = message;
  return { ...message, messages: messages.map(decodeData), ...(edited && { edited: edited.map(decodeData) }) };
}
