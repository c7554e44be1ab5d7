/** The reply to one command of the server API. */
import type { ErrorBody } from '../../../../../base/errors.js';
import { explainedErrorOf } from '../errors.js';

/** `result` is JSON. */
export type ApiReply =
  { readonly result: string } | { readonly error: { readonly code: number; readonly message: string } };

export function failure(error: Pick<ErrorBody, 'code' | 'message'>): ApiReply {
  const { code, message } = explainedErrorOf(error);
  return { error: { code, message } };
}

/** In a batch, a result has the name of its method. `id` is 0 if the command had none. */
export function replyJson(reply: ApiReply, name = 'result', id = 0): string {
  const field = 'error' in reply ? `"error":${JSON.stringify(reply.error)}` : `"${name}":${reply.result}`;
  return id === 0 ? `{${field}}` : `{"id":${id},${field}}`;
}
