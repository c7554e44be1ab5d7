/**
 * `POST /v1/publish` takes one message, or several, each with its own result. It answers once every message is stored or has
 * failed. JSON data is passed on as the text that came in.
 */
import type { ServerResponse } from 'node:http';
import { type BatchPorts, publishInSteps } from '../../core/session/publish-batch.js';
import { COST_PER_TURN } from '../../core/slices.js';
import type { PublishOutcome } from '../../wire/client.js';
import { readPublishBody } from '../../wire/codec-client.js';
import { HalodError } from '../../wire/errors.js';
import { ID_BYTES } from '../app/publish.js';
import type { Access } from '../auth/authenticator.js';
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
  const { single, items, repeatedBytes = 0 } = readPublishBody(body);
  // many requests may have been admitted before the first body was read, so check again, without this request's own charge
  const bytes = announcedBytes(response.req) || Buffer.byteLength(body);
  if (quotas.some((quota) => quota.debtWithout(1, bytes) > 0)) throw new HalodError('too-many', 'too many messages');
  // the request itself already counted as one message
  for (const quota of quotas) quota.spend(items.length - 1, repeatedBytes);
  const channels = items.map(({ channel }) => channel);
  // if the app decides about each channel, `mayPublish` below needs its answers
  if (access.grants.decisions !== undefined) await context.gate.ask(access, 'publish', channels);
  context.stats.publishesHttp += items.length;
  const mayPublish = (channel: string): boolean => context.core.permissions.mayPublish(access, channel);
  const { publishHook } = context;
  const checked = publishHook.appliesTo(access) ? await publishHook.check(access, items, mayPublish) : items;
  const ports: BatchPorts = {
    user: access.user,
    grants: access.grants,
    mayPublish,
    publish: (request, now) => context.core.publish(request, now),
    newId: () => context.random.name(ID_BYTES),
    refusalOf: (error) => context.boundary.handleError(error),
    onAnswered: (outcomes) => answer(response, single, outcomes, context.stats),
  };
  context.core.slices.start(
    publishInSteps(checked, ports, () => context.now()),
    COST_PER_TURN,
  );
  context.requestFlush();
}

function answer(response: ServerResponse, single: boolean, outcomes: readonly PublishOutcome[], stats: Stats): void {
  for (const outcome of outcomes) if ('error' in outcome) stats.publishesRefused++;
  const [first] = outcomes;
  if (!single) sendJson(response, 200, `{"results":${JSON.stringify(outcomes)}}`);
  else if ('error' in first!) sendError(response, new HalodError(first.error.code, first.error.message));
  else sendJson(response, 200, JSON.stringify(first));
}
