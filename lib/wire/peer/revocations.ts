/** Messages between nodes about disconnected users and revoked tokens, with the numbers 80 to 99. */

import { LIMITS } from '../../base/limits.js';
import { bool, raisable, uint } from './fields.js';
import { codecOf, indexIn, listOf, type MessageOf, record, textUpTo, type ValueOf } from './layouts.js';

export const REVOCATIONS_FROM = 80;

/**
 * As the `channel` of a `disconnect`, this limits it to the connections whose session has ended. No real channel has a
 * control character.
 */
export const IF_LOGGED_OUT = '\0';

/** What is revoked. */
export type RevocationKind =
  | 'disconnect' // the connections of a user
  | 'kick' // a user's access to one channel
  | 'user' // the tokens of a user, or of all users if the subject is empty
  | 'token' // one token, by its id
  | 'refresh'; // cached answers of apps about a user's permissions, so that nodes ask the apps again

/** Times are in milliseconds since 1970. */
export type Revocation = ValueOf<typeof revocation>;
const revocation = record(
  {
    kind: indexIn<RevocationKind>(['disconnect', 'kick', 'user', 'token', 'refresh']),
    /** The user, or the id of the token. */
    subject: textUpTo(LIMITS.revokedNameBytesMax),
    /** The channel of a kick, or `IF_LOGGED_OUT`; otherwise ''. */
    channel: textUpTo(LIMITS.channelBytesMax),
    /** Of two revocations of the same thing, the one with the higher version applies. */
    version: raisable,
    /** The revocation applies to tokens issued, and connections opened, up to this time. */
    before: uint,
    /** A kick applies to all tokens and connections until this time. */
    until: uint,
    /** After this time the revocation can be forgotten, because all tokens to which it applies have expired. */
    expiresAt: uint,
  },
  /* lengthMax */ 7,
);

const MESSAGES = {
  /** If `req` is above 0, the receiver answers `revocations-merged`. If `wantsYours`, it also sends its own revocations. */
  revocations: [80, { req: uint, wantsYours: bool, items: listOf(revocation, LIMITS.revocationsMax) }],
  'revocations-merged': [81, { req: uint }],
  /** Sent every few seconds. If the receiver's digest differs, it answers with its revocations. */
  'revocations-digest': [82, { digest: uint }],
} as const;

export type RevocationMessage = MessageOf<typeof MESSAGES>;
export const { encode: encodeRevocations, decode: decodeRevocations } = codecOf(MESSAGES);
