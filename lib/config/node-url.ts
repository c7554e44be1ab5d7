/** Addresses of nodes as operators write them. */
import { isIP } from 'node:net';

export const DEFAULT_PORT = 7400;

/**
 * Turns `host`, `host:port`, `[::1]:port` or a URL, with or without a path, into a URL without a trailing slash.
 * An address without a scheme gets port 7400 by default, and https if `hasTls`.
 * @throws Error if `text` is none of these
 */
export function nodeUrlOf(text: string, hasTls = false): string {
  const isUrl = /^[a-z]+:\/\//i.test(text);
  const bracketed = !isUrl && isIP(text) === 6 ? `[${text}]` : text;
  const full = isUrl ? text : `http${hasTls ? 's' : ''}://${bracketed}`;
  if (!URL.canParse(full)) throw new Error(`"${text}" is not the address of a node`);
  const url = new URL(full);
  if (url.protocol !== 'http:' && url.protocol !== 'https:')
    throw new Error(`"${text}" is not an http or https address`);
  // `url.port` is also empty for an explicit default port (http://host:80), so look for that in the text
  if (!isUrl && url.port === '' && !/^[^/]*:(?:80|443)(?:\/|$)/.test(bracketed)) url.port = String(DEFAULT_PORT);
  return url.origin + url.pathname.replace(/\/+$/, '');
}
