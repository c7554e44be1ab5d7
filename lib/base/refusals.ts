/**
 * Decides whether a message may be stored although its publish has failed.
 *
 * A *refusal* tells the caller that the message is not stored, but a node can say that only of the attempt that it has
 * seen. Code that retries therefore remembers whether an attempt has ended without a refusal. If one has, it reports a
 * later error only if that holds for all attempts, and otherwise `timeout` or `unknown`.
 */
import type { ErrorBody, ErrorCode } from './errors.js';

/** `unauthorized` is temporary for a client that can get a new token. */
const TEMPORARY_REFUSALS: readonly ErrorCode[] = [
  'order',
  'too-many',
  'draining',
  'overloaded',
  'unauthorized',
  'copies',
  'starting',
  'unavailable',
];

/** This text is part of the protocol between nodes, whose answers have no subcode. */
export const CLAIM_IN_DOUBT = 'absent nodes may have given the key away, so `ifAbsent` stored nothing; try again later';

/** Whether the error proves that the attempt which it answers has not stored the message. */
export function isRefusal({ code, retry, subcode }: ErrorBody): boolean {
  return retry ? TEMPORARY_REFUSALS.includes(code) || subcode === 'app-timeout' : code !== 'unknown';
}

/** Whether the error is true whatever has become of earlier attempts, because the owner has looked for them. */
export function holdsForAllAttempts(code: ErrorCode): boolean {
  return ['refused', 'exists', 'deleted', 'unknown'].includes(code);
}

/** Whether an owner refuses because of the channel's present state, which may have allowed an earlier attempt. */
export function dependsOnChannelState(code: ErrorCode): boolean {
  return ['ended', 'not-found', 'forbidden', 'keys-full'].includes(code);
}

/** The message of the error `unknown` that replaces a refusal if an earlier attempt may be stored. */
export function refusedInDoubt(code: ErrorCode): string {
  return `it is now refused with ${code}, but an earlier attempt may be stored`;
}
