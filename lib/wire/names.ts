/**
 * The rules for the names of channels and users, and for ids. Every API of halod checks names here. A name must be
 * well-formed Unicode, because UTF-8 cannot encode a lone surrogate, so other nodes would get a different name. Names
 * are never trimmed or normalized.
 */
import { type ErrorCode, HalodError } from '../base/errors.js';
import { PUBLIC_LIMITS } from '../base/public-limits.js';

/** The random name under which a publisher numbers its messages. It is written into JSON without escaping. */
export const PUBLISHER_NAME = /^[A-Za-z0-9_-]{8,32}$/;

/**
 * An id that begins with this marks a chunk of a stream, whose channel is limited by bytes instead of by a count. A
 * tagged field would not do, because nodes of 1.0.0 take an entry with tags and without a key for an edit.
 */
export const CHUNK_ID_PREFIX = '~chunk:';

/** All characters except control characters and lone surrogates. With the flag `u`, a surrogate pair is one character. */
const PRINTABLE = /^[ -~\xa0-\ud7ff\ue000-\u{10ffff}]+$/u;

/** @throws HalodError `bad-channel` */
export function checkChannel(channel: unknown): asserts channel is string {
  checkName(channel, PUBLIC_LIMITS.channelBytesMax, 'bad-channel', 'a channel');
  if (channel === '@') throw new HalodError('bad-channel', 'the user name after @ is missing');
}

/** @throws HalodError `bad-id` */
export function checkId(id: unknown): asserts id is string {
  checkName(id, PUBLIC_LIMITS.messageIdBytesMax, 'bad-id', 'an id');
}

/** @throws HalodError `bad-request` */
export function checkKey(key: unknown): asserts key is string {
  checkName(key, PUBLIC_LIMITS.channelBytesMax, 'bad-request', 'a key');
}

/** Returns the name; '' stands for no user. For every valid name, `@name` is a valid channel. @throws HalodError `bad-request` */
export function checkUser(user: unknown): string {
  if (user !== '') checkName(user, PUBLIC_LIMITS.userBytesMax, 'bad-request', 'a user name');
  return user as string;
}

/** The rule for all names. `what` begins the text of the error. @throws HalodError with `code` */
export function checkName(name: unknown, bytesMax: number, code: ErrorCode, what: string): asserts name is string {
  if (typeof name === 'string' && PRINTABLE.test(name) && !isLongerThan(name, bytesMax)) return;
  const rule = `a string of 1 to ${bytesMax} bytes, without control characters or half surrogate pairs`;
  throw new HalodError(code, `${what} must be ${rule}`);
}

/** Whether the text is longer than `bytesMax` as UTF-8, in which each UTF-16 unit takes one to three bytes. */
export function isLongerThan(text: string, bytesMax: number): boolean {
  if (text.length > bytesMax) return true;
  if (text.length * 3 <= bytesMax || !/[\x80-\uffff]/.test(text)) return false;
  // counted by hand, because some platforms of the client have no TextEncoder
  let bytes = 0;
  for (let i = 0; i < text.length; i++) {
    const unit = text.charCodeAt(i);
    // each half of a surrogate pair counts as two of the pair's four bytes
    const isSurrogate = unit >= 0xd800 && unit <= 0xdfff;
    if (unit < 0x80) bytes += 1;
    else bytes += unit < 0x800 || isSurrogate ? 2 : 3;
  }
  return bytes > bytesMax;
}

/** In these channels, nodes record how far they have read a source such as Kafka. Clients and apps have no access. */
export const SOURCE_PREFIX = '#source:';
