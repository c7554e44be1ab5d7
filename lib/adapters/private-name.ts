/** Names the channels of adapters after namespaces, triggers and documents, whose own names may be any text. */
import { createHash } from 'node:crypto';

const CHANNEL_BYTES_MAX = 255;
const NOT_IN_CHANNELS = /[\p{Control}\p{Surrogate}]/gu;
/** A UTF-16 unit takes at most three bytes of UTF-8, so a prefix of this length leaves room for the digest. */
const PREFIX_LENGTH = 64;

/**
 * Clients can neither read nor write channels that begin with `#`. A name that is not a valid channel is replaced by its
 * beginning and a digest, so that patterns such as `#graphql#*` still match.
 */
export function privateName(name: string): string {
  const channel = `#${name}`;
  if (Buffer.byteLength(channel) <= CHANNEL_BYTES_MAX && channel.search(NOT_IN_CHANNELS) === -1) return channel;
  const digest = createHash('sha256').update(channel, 'utf16le').digest('base64url');
  return `${channel.slice(0, PREFIX_LENGTH).replace(NOT_IN_CHANNELS, '?')}#${digest}`;
}
