/** Base64 for bytes in JSON. Runs in browsers, which have no Buffer. */
import { HalodError } from '../base/errors.js';

export function encodeBase64(bytes: Uint8Array): string {
  let text = '';
  // in pieces, because a call can only take a limited number of arguments
  for (let i = 0; i < bytes.length; i += 8_192) text += String.fromCharCode(...bytes.subarray(i, i + 8_192));
  return btoa(text);
}

/** For what clients send, because `atob` accepts white space and non-strings. @throws HalodError `bad-request` */
export function decodeStrictBase64(value: unknown): Uint8Array {
  if (typeof value === 'string' && /^[A-Za-z0-9+/]*={0,2}$/.test(value)) return decodeBase64(value);
  throw new HalodError('bad-request', 'data is not base64');
}

/** @throws HalodError `bad-request` */
export function decodeBase64(value: string): Uint8Array {
  let text: string;
  try {
    text = atob(value);
  } catch {
    throw new HalodError('bad-request', 'data is not base64');
  }
  const bytes = new Uint8Array(text.length);
  for (let i = 0; i < text.length; i++) bytes[i] = text.charCodeAt(i);
  return bytes;
}
