/** The pipeline for single requests, such as those over HTTP: who sends one, what it costs, and what it may read and publish. */
import type { IncomingMessage } from 'node:http';
import { plainError } from '../../base/error-meanings.js';
import type { ClientAccess } from '../../core/clients/access/revocations.js';
import { type BatchPorts, publishInSteps, withAddedAge } from '../../core/clients/session/publish-batch.js';
import { COST_PER_TURN } from '../../core/runtime/slices.js';
import type { PublishItem, PublishOutcome } from '../../wire/messages.js';
import { ID_BYTES } from '../app/publish.js';
import type { Access, Credentials } from '../auth/authenticator.js';
import { Turns } from '../auth/turns.js';
import type { Quota } from '../limits/quota.js';
import type { NodeContext } from '../node-context.js';
import { mustRefuseAsStale } from './stale.js';

type OnAnswered = (outcomes: readonly PublishOutcome[]) => void;

/** Identifies the caller, and charges it for the request and the `bytes` of its body. Apps have no quotas. @throws HalodError */
export async function admitRequest(
  request: IncomingMessage,
  credentials: Credentials,
  bytes: number,
  { authenticator, quotas }: NodeContext,
): Promise<{ readonly access: Access; readonly quotas: readonly Quota[] }> {
  const hasApiKey = authenticator.isApiKey(credentials.bearer);
  if (!hasApiKey) await quotas.waitForTurn(request);
  const addressQuotas = hasApiKey ? [] : quotas.chargeAddress(request, bytes);
  let access = authenticator.authenticate(credentials, request);
  if (access instanceof Promise) {
    access = await access;
    // tokens are checked in other threads, so hundreds of requests may continue here in the same turn
    await quotas.waitForTurn(request);
  }
  return { access, quotas: access.grants.isApp ? [] : [...addressQuotas, ...quotas.chargeUser(access.user, bytes)] };
}

/** Like `checkMayRead`, but if the app decides about channels, asks it first. @throws HalodError */
export async function allowReading(
  client: ClientAccess,
  channels: readonly string[],
  context: NodeContext,
): Promise<void> {
  await context.authorizer.ask(client, 'subscribe', channels);
  for (const channel of channels) checkMayRead(client, channel, context);
}

/** @throws HalodError `forbidden` */
export function checkMayRead(client: ClientAccess, channel: string, { core, userLog }: NodeContext): void {
  if (core.permissions.maySubscribe(client, channel)) return;
  const refusal = core.permissions.refuseReading(client, channel);
  userLog.onRefusal(client.user, 'subscribe', channel, refusal);
  throw refusal;
}

/** Stores the messages, after asking `authorize` and the publish hook if these apply. Each has its own outcome. */
export function publishAs(access: Access, items: readonly PublishItem[], context: NodeContext, done: OnAnswered): void {
  const { publishChecks, boundary, stats } = context;
  stats.publishesHttp += items.length;
  if (!publishChecks.isNeeded(access, items)) return store(access, items, context, done);
  const arrivedAt = context.now();
  publishChecks
    .check(access, items, new Turns())
    .then((checked) => {
      if (mustRefuseAsStale(arrivedAt, context)) throw plainError('copies');
      store(access, withAddedAge(checked, context.now() - arrivedAt), context, done);
    })
    .catch((cause: unknown) => done(Array(items.length).fill({ error: boundary.handleError(cause).toBody() })));
}

function store(access: Access, items: readonly PublishItem[], context: NodeContext, done: OnAnswered): void {
  const ports: BatchPorts = {
    user: access.user,
    grants: access.grants,
    mayPublish: (channel) => context.core.permissions.mayPublish(access, channel),
    publish: (request, now) => context.core.publish(request, now),
    newId: () => context.random.name(ID_BYTES),
    refusalOf: (error) => context.boundary.handleError(error),
    onAnswered: (outcomes) => {
      for (const outcome of outcomes) if ('error' in outcome) context.stats.publishesRefused++;
      // the user log takes refusals from the frames of a WebSocket, so it gets the outcomes in that form
      if (access.user !== '') context.userLog.onSent(access.user, { type: 'published', ref: 0, results: outcomes });
      done(outcomes);
    },
  };
  context.core.slices.start(
    publishInSteps(items, ports, () => context.now()),
    COST_PER_TURN,
  );
}
