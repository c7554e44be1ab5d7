/**
 * `POST /v1/publish` takes one message, or several, each with its own result. It answers once every message is stored or has
 * failed. JSON data is passed on as the text that came in.
 */
import type { ServerResponse } from 'node:http';
import { HalodError } from '../../base/errors.js';
import { readPublishBody } from '../../wire/client/codec-json.js';
import type { PublishOutcome } from '../../wire/messages.js';
import type { Access } from '../auth/authenticator.js';
import type { Quota } from '../limits/quota.js';
import type { NodeContext } from '../node-context.js';
import { publishAs } from '../pipeline/requests.js';
import { announcedBytes } from './request.js';
import { sendError, sendJson } from './respond.js';

/** @throws HalodError if the body as a whole cannot be read */
export function publish(
  body: string,
  access: Access,
  quotas: readonly Quota[],
  response: ServerResponse,
  context: NodeContext,
): void {
  const { single, items, repeatedBytes = 0 } = readPublishBody(body, context.mistakes.checkNames);
  // many requests may have been admitted before the first body was read, so check again, without this request's own charge
  const bytes = announcedBytes(response.req) || Buffer.byteLength(body);
  if (quotas.some((quota) => quota.debtWithout(1, bytes) > 0)) throw new HalodError('too-many', 'too many messages');
  // the request itself already counted as one message
  for (const quota of quotas) quota.spend(items.length - 1, repeatedBytes);
  publishAs(access, items, context, (outcomes) => {
    const answer = answerOf(single, outcomes);
    if (answer instanceof HalodError) sendError(response, answer);
    else sendJson(response, 200, answer);
  });
}

/** The JSON of the answer, or the error if a single message has failed. */
export function answerOf(single: boolean, outcomes: readonly PublishOutcome[]): string | HalodError {
  if (!single) return `{"results":${JSON.stringify(outcomes)}}`;
  const first = outcomes[0]!;
  return 'error' in first ? new HalodError(first.error.code, first.error.message) : JSON.stringify(first);
}
