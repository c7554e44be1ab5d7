/** Parses `presence` in a message or a URL: the client asks to see who reads a channel. */

import { HalodError } from '../../base/errors.js';
import { LIMITS } from '../../base/limits.js';
import { isUint } from '../bytes.js';
import type { PresenceRequest } from '../messages.js';

const VERSION_CHARS_MAX = 64;
export const TAB_CHARS_MAX = 36;

/**
 * `value`: `true`, or an object with the fields of a `PresenceRequest`.
 * @throws HalodError `bad-request`
 */
export function readPresenceRequest(value: unknown): PresenceRequest | undefined {
  if (value === undefined || value === null || value === false) return undefined;
  if (value === true) return {};
  if (typeof value !== 'object' || Array.isArray(value)) {
    throw new HalodError('bad-request', 'presence must be true or an object with state');
  }
  const { state, known, ageMs, tab } = value as Record<string, unknown>;
  if (known !== undefined && (typeof known !== 'string' || known.length > VERSION_CHARS_MAX)) {
    throw new HalodError('bad-request', 'known must be a string with the version of a list of members');
  }
  if (tab !== undefined && (typeof tab !== 'string' || tab === '' || tab.length > TAB_CHARS_MAX)) {
    throw new HalodError('bad-request', `tab must be a string of 1 to ${TAB_CHARS_MAX} characters`);
  }
  if (ageMs !== undefined && !isUint(ageMs)) throw new HalodError('bad-request', 'ageMs must be a whole number');
  return {
    ...(state === undefined ? {} : { state }),
    ...(ageMs === undefined ? {} : { ageMs }),
    ...(known === undefined ? {} : { known }),
    ...(tab === undefined ? {} : { tab }),
  };
}

/** `text`: `1` for all `channels`, or a JSON object with a value as above for each channel. @throws HalodError `bad-request` */
export function readPresenceQuery(text: string | null, channels: readonly string[]): Map<string, PresenceRequest> {
  const requests = new Map<string, PresenceRequest>();
  if (text === null || text === '' || text === '0') return requests;
  let byChannel: unknown;
  try {
    byChannel = text === '1' ? Object.fromEntries(channels.map((channel) => [channel, true])) : JSON.parse(text);
  } catch {
    byChannel = null;
  }
  if (typeof byChannel !== 'object' || byChannel === null || Array.isArray(byChannel)) {
    throw new HalodError('bad-request', 'presence must be 1 or a JSON object with a field for each channel');
  }
  for (const [channel, value] of Object.entries(byChannel).slice(0, LIMITS.channelsPerStream)) {
    const request = readPresenceRequest(value);
    if (request !== undefined) requests.set(channel, request);
  }
  return requests;
}
