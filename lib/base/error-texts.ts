/**
 * The only place where clients look at the wording of a node's errors. They do so where there is no field to read: in
 * the answers of earlier releases, and in the reason of a closed connection. Released clients match these texts too, so
 * nodes must keep them, which test/compat/error-texts.medium.test.ts checks.
 */
import type { ErrorBody, ErrorSubcode } from './errors.js';

export type ErrorWithText = Pick<ErrorBody, 'message' | 'subcode'> & { readonly code: string };

/** Nodes up to 1.0.0-rc.5 send no `subcode`, so it is derived from their message. */
export function subcodeOf({ code, message, subcode }: ErrorWithText): ErrorSubcode | undefined {
  if (subcode) return subcode;
  if (code === 'timeout' && message.startsWith('the application ')) return 'app-timeout';
  if (code !== 'unauthorized') return undefined;
  if (message.includes('needs the API key')) return 'needs-api-key';
  return message.includes('login of another user') ? 'other-user' : undefined;
}

/** Whether the reason of a close with 4401 is that the token has expired, or that a proxy has refused it. */
export function isStaleToken(reason: string): boolean {
  return /expired|not from a node/.test(reason);
}

/** Whether the reason of a close with 4503 is that the node is starting or cut off. An overloaded app causes 4503 too. */
export function lacksCluster(reason: string): boolean {
  return /(joined|nodes of) its cluster/.test(reason);
}

/** Whether the node is too old to know this field of a request. */
export function isUnknownField({ code, message }: ErrorWithText, name: string): boolean {
  return code === 'bad-request' && message.startsWith(`unknown field "${name}"`);
}

/** Whether the node does not know the path of a request, for example because it is too old. */
export function isUnknownPath(message: string): boolean {
  return message.startsWith('there is nothing at');
}

/** Whether a 404 is about the group, and not from a node that is too old to know the call. */
export function isUnknownGroup(message = ''): boolean {
  return message.startsWith('there is no group');
}

/** Whether the caller has sent no API key to a node that has one. */
export function isApiKeyMissing({ code, message }: ErrorWithText): boolean {
  return code === 'unauthorized' && /API key(?: or a token is missing)?$/.test(message);
}
