/**
 * Checks the signature of the usual HS256 token on the main thread. jose uses Web Crypto, whose trip to the thread pool costs
 * several times as much as the HMAC. Every token that does not pass here goes to jose, which alone refuses tokens.
 */
import { createHmac, timingSafeEqual } from 'node:crypto';

const encoded = (json: string): string => Buffer.from(json).toString('base64url');

/** Headers that ask for no further checks, as the common libraries write them. */
const PLAIN_HEADERS = ['{"alg":"HS256"}', '{"alg":"HS256","typ":"JWT"}', '{"typ":"JWT","alg":"HS256"}'].map(encoded);
const UNSECURED_HEADER = encoded('{"alg":"none"}');
const PARTS = /^([\w-]+)\.((?:[\w-]{4})*(?:[\w-]{2,3})?)\.([\w-]{43})$/;

/** If this secret has signed the token, returns its claims as an unsecured JWT, which jose must still validate. Otherwise null. */
export function stripValidSignature(token: string, secret: string): string | null {
  const [, header = '', claims, signature] = PARTS.exec(token) ?? [];
  if (!PLAIN_HEADERS.includes(header)) return null;
  const expected = createHmac('sha256', secret).update(`${header}.${claims}`).digest('base64url');
  return timingSafeEqual(Buffer.from(signature!), Buffer.from(expected)) ? `${UNSECURED_HEADER}.${claims}.` : null;
}
