/**
 * The kinds of special messages. In JSON, a kind is written as one of the `KindFields`.
 * - `ephemeral`: goes to the readers that are connected, and is never stored.
 * - `end`, `failure`: the last message of its channel.
 * - `deletion`: names an earlier message that is deleted.
 * - `erased`: what remains of a deleted message, so that its publisher's sequence numbers stay consecutive.
 */
import { HalodError } from '../base/errors.js';

/** Nodes send a kind as its index in this list, counted from 1, so only append to the list. */
export const MESSAGE_KINDS = ['ephemeral', 'end', 'failure', 'deletion', 'erased'] as const;
export type MessageKind = (typeof MESSAGE_KINDS)[number];

export interface KindFields {
  /** Present if the message is not stored. */
  readonly keep?: false;
  /** Present on the last message of a channel. With `'error'`, `data` says what went wrong. */
  readonly end?: true | 'error';
  /**
   * Marks a deletion in the protocol. `data` is the id of the deleted message, or `null` for all earlier ones.
   * Subscriptions emit `deleted` instead.
   */
  readonly delete?: true;
  /** The message was deleted before this reader got to it. */
  readonly erased?: true;
}

const FIELDS: Readonly<Record<MessageKind, KindFields>> = {
  ephemeral: { keep: false },
  end: { end: true },
  failure: { end: 'error' },
  deletion: { delete: true },
  erased: { erased: true },
};

export function isEnd(kind: MessageKind | undefined): boolean {
  return kind === 'end' || kind === 'failure';
}

/** Whether the message is passed on to the app. An end without data only ends the channel, and `end: 'error'` becomes an error. */
export function hasContent(message: KindFields & { readonly data: unknown }): boolean {
  const { data, end } = message;
  if (message.delete || message.erased) return false;
  return end === undefined || (end === true && data !== null);
}

export function fieldsOfKind(kind: MessageKind | undefined): KindFields {
  return kind === undefined ? {} : FIELDS[kind];
}

/** The fields as JSON text, to append to the other fields of an object. */
export function jsonOfKind(kind: MessageKind | undefined): string {
  return kind === undefined ? '' : `,${JSON.stringify(FIELDS[kind]).slice(1, -1)}`;
}

/** @throws HalodError `bad-request` */
export function kindOf({ keep, end }: { readonly keep?: unknown; readonly end?: unknown }): MessageKind | undefined {
  if (keep !== undefined && typeof keep !== 'boolean')
    throw new HalodError('bad-request', 'keep must be true or false');
  if (end !== undefined && typeof end !== 'boolean' && end !== 'error') {
    throw new HalodError('bad-request', 'end must be true, false or "error"');
  }
  const endsChannel = end !== undefined && end !== false;
  if (keep === false && endsChannel) throw new HalodError('bad-request', 'the end of a channel is always kept');
  if (keep === false) return 'ephemeral';
  if (!endsChannel) return undefined;
  return end === true ? 'end' : 'failure';
}
