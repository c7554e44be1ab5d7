/** A message as Centrifugo's clients get it, and how it is written as JSON. */
import { encodeBase64 } from '../../../../wire/base64.js';
import { ANONYMOUS, type Entry } from '../../../../wire/entry/entry.js';
import type { Data } from '../../../../wire/messages.js';

export interface ClientInfo {
  readonly user: string;
  readonly client: string;
  /** JSON text. */
  readonly conn_info?: string | undefined;
}

export interface Publication {
  readonly data: Data;
  readonly info?: ClientInfo | undefined;
  /** Absent for a message that is not kept. */
  readonly offset?: number | undefined;
  readonly tags?: Readonly<Record<string, string>> | undefined;
}

/** False for deletions, deleted messages, and an end without data: the protocol has nothing like them. */
export function isPublication({ kind, data }: Entry): boolean {
  return kind === undefined || kind === 'ephemeral' || (kind === 'end' && data !== 'null');
}

export function publicationOf({ data, user, key, replaces }: Entry, offset: number | undefined): Publication {
  const info = user === '' ? undefined : infoOf(user === ANONYMOUS ? '' : user);
  const tags = (key ?? replaces) === undefined ? undefined : { ...(key && { key }), ...(replaces && { replaces }) };
  return { data, info, offset, tags };
}

/** halod knows users and not their connections, so the user's name also stands for the id of the client. */
export function infoOf(user: string, info?: unknown): ClientInfo {
  return { user, client: user, conn_info: info === undefined ? undefined : JSON.stringify(info) };
}

/** halod only counts anonymous readers, so this id does not identify a particular client. */
export function anonymousInfoOf(n: number): ClientInfo {
  return { user: '', client: `anonymous:${n}` };
}

/** Like JSON.stringify, but the fields `data` and `conn_info` are JSON text already. Bytes become a string in base64. */
export function toJson(value: unknown): string {
  if (typeof value !== 'object' || value === null) return JSON.stringify(value);
  if (value instanceof Uint8Array) return `"${encodeBase64(value)}"`;
  if (Array.isArray(value)) return `[${value.map(toJson).join()}]`;
  let fields = '';
  for (const [name, field] of Object.entries(value)) {
    if (field === undefined) continue;
    const isJson = typeof field === 'string' && (name === 'data' || name === 'conn_info');
    fields += `,${JSON.stringify(name)}:${isJson ? field : toJson(field)}`;
  }
  return `{${fields.slice(1)}}`;
}
