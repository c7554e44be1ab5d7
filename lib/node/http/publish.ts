/**
 * `POST /v1/publish` takes one message, or several, each with its own result. It answers once every message is stored or has
 * failed. JSON data is passed on as the text that came in.
 */
import type { ServerResponse } from 'node:http';
import { type BatchPorts, publishInSteps } from '../../core/session/publish-batch.js';
import { COST_PER_TURN } from '../../core/slices.js';
import type { PublishOutcome } from '../../wire/client.js';
import { type PublishCall, readPublishBody } from '../../wire/codec-client.js';
import { HalodError } from '../../wire/errors.js';
import { ID_BYTES } from '../app/publish.js';
import type { Access } from '../auth/authenticator.js';
import { Turns } from '../auth/turns.js';
import type { Quota } from '../limits/quota.js';
import type { NodeContext } from '../node-context.js';
import type { Stats } from '../stats.js';
import { announcedBytes } from './request.js';
import { sendError, sendJson } from './respond.js';

/** @throws HalodError if the body as a whole cannot be read */
export async function publish(
  body: string,
  access: Access,
  quotas: readonly Quota[],
  response: ServerResponse,
  context: NodeContext,
): Promise<void> {
  const { single, items, repeatedBytes = 0 } = readPublishBody(body, context.mistakes.checkNames);
  // many requests may have been admitted before the first body was read, so check again, without this request's own charge
  const bytes = announcedBytes(response.req) || Buffer.byteLength(body);
  if (quotas.some((quota) => quota.debtWithout(1, bytes) > 0)) throw new HalodError('too-many', 'too many messages');
  // the request itself already counted as one message
  for (const quota of quotas) quota.spend(items.length - 1, repeatedBytes);
  context.stats.publishesHttp += items.length;
  const { publishChecks } = context;
  const checked = publishChecks.isNeeded(access, items) ? await publishChecks.check(access, items, new Turns()) : items;
  storePublishes({ single, items: checked }, access, context, (answer) =>
    answer instanceof HalodError ? sendError(response, answer) : sendJson(response, 200, answer),
  );
}

/** `onAnswer` gets the JSON of the answer, or the error if a single message has failed. */
export function storePublishes(
  { single, items }: PublishCall,
  access: Access,
  context: NodeContext,
  onAnswer: (answer: string | HalodError) => void,
): void {
  const ports: BatchPorts = {
    user: access.user,
    grants: access.grants,
    mayPublish: (channel) => context.core.permissions.mayPublish(access, channel),
    publish: (request, now) => context.core.publish(request, now),
    newId: () => context.random.name(ID_BYTES),
    refusalOf: (error) => context.boundary.handleError(error),
    onAnswered: (outcomes) => onAnswer(answerOf(single, outcomes, context.stats)),
  };
  context.core.slices.start(
    publishInSteps(items, ports, () => context.now()),
    COST_PER_TURN,
  );
  context.requestFlush();
}

function answerOf(single: boolean, outcomes: readonly PublishOutcome[], stats: Stats): string | HalodError {
  for (const outcome of outcomes) if ('error' in outcome) stats.publishesRefused++;
  if (!single) return `{"results":${JSON.stringify(outcomes)}}`;
  const first = outcomes[0]!;
  return 'error' in first ? new HalodError(first.error.code, first.error.message) : JSON.stringify(first);
}
