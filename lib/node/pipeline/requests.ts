/** The pipeline for single requests, such as those over HTTP: who sends one, what it costs, and what it may read and publish. */

import type { IncomingMessage } from 'node:http';
import { plainError } from '../../base/error-meanings.js';
import type { ClientAccess } from '../../core/clients/access/revocations.js';
import { type BatchPorts, publishInSteps, withAddedAge } from '../../core/clients/session/publish-batch.js';
import { MESSAGE_OVERHEAD_BYTES } from '../../core/delivery/routing/publish-windows.js';
import { COST_PER_TURN, type Work } from '../../core/runtime/slices.js';
import type { PublishItem, PublishOutcome } from '../../wire/messages.js';
import { ID_BYTES } from '../app/publish.js';
import type { Access, Credentials } from '../auth/authenticator.js';
import { Turns } from '../auth/turns.js';
import { SMALL_BODY_BYTES } from '../limits/body-budget.js';
import { BYTES_PER_TURN } from '../limits/intake.js';
import type { Quota } from '../limits/quota.js';
import type { NodeContext } from '../node-context.js';
import { mustRefuseAsStale } from './stale.js';

/** Shorter waits are not added to a message's age. A request may spend as long in the network, which is not counted either. */
const NEGLIGIBLE_WAIT_MS = 10;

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
  await logIfUndecided(context.authorizer.ask(client, 'subscribe', channels), client, channels, context);
  for (const channel of channels) checkMayRead(client, channel, context);
}

/**
 * Awaits the app's decision on whether the user may read. If the app fails to decide, records the reason in the user's
 * log.
 * @throws HalodError
 */
export async function logIfUndecided<T>(
  decision: T | Promise<T>,
  { user }: ClientAccess,
  channels: readonly string[],
  { boundary, userLog }: NodeContext,
): Promise<T> {
  try {
    return await decision;
  } catch (error) {
    const refusal = boundary.handleError(error);
    for (const channel of channels) userLog.onRefusal(user, 'subscribe', channel, refusal);
    throw refusal;
  }
}

/** @throws HalodError `forbidden` */
export function checkMayRead(client: ClientAccess, channel: string, { core, userLog }: NodeContext): void {
  if (core.permissions.maySubscribe(client, channel)) return;
  const refusal = core.permissions.refuseReading(client, channel);
  userLog.onRefusal(client.user, 'subscribe', channel, refusal);
  throw refusal;
}

/** Waits at the intake. A large body is never refused here, because body-budget.ts has already admitted it. @throws HalodError */
export function passIntake({ length }: string, { intake }: NodeContext): Promise<void> {
  return length > SMALL_BODY_BYTES ? intake.pass(length) : intake.passOrRefuse(length);
}

/** Adds the time since the request arrived to the ages of its messages, unless it has hardly waited. */
export function agedSince(
  arrivedAt: number,
  items: readonly PublishItem[],
  context: NodeContext,
): readonly PublishItem[] {
  const waitedMs = context.now() - arrivedAt;
  return waitedMs < NEGLIGIBLE_WAIT_MS ? items : withAddedAge(items, waitedMs);
}

/** Stores the messages, after asking `authorize` and the publish hook if these apply. Each has its own outcome. */
export function publishAs(access: Access, items: readonly PublishItem[], context: NodeContext, done: OnAnswered): void {
  const { publishChecks, stats } = context;
  stats.publishesHttp += items.length;
  if (!publishChecks.isNeeded(access, items)) return store(access, items, context, done);
  const arrivedAt = context.now();
  publishChecks
    .check(access, items, new Turns())
    .then((checked) => storeAfterWait(access, checked, arrivedAt, context, done))
    .catch((cause: unknown) => done(failures(items.length, cause, context)));
}

/** One message to many channels can be far larger than its request, so it passes the intake in parts. */
function store(access: Access, items: readonly PublishItem[], context: NodeContext, done: OnAnswered): void {
  let count = 0;
  let dataBytes = 0;
  while (count < items.length && dataBytes < BYTES_PER_TURN) dataBytes += items[count++]!.data.length;
  const bytes = dataBytes + count * MESSAGE_OVERHEAD_BYTES;
  if (count === items.length) return storePart(access, items, bytes, context, done);
  const arrivedAt = context.now();
  const first = new Promise<readonly PublishOutcome[]>((resolve) =>
    storePart(access, items.slice(0, count), bytes, context, resolve),
  );
  const onRest: OnAnswered = (rest) => void first.then((outcomes) => done([...outcomes, ...rest]));
  // the first part fills the intake until it has reached the core, so the rest cannot overtake it
  context.intake
    .pass(bytes)
    .then(() => storeAfterWait(access, items.slice(count), arrivedAt, context, onRest))
    .catch((cause: unknown) => onRest(failures(items.length - count, cause, context)));
}

/** @throws HalodError `copies` */
function storeAfterWait(
  access: Access,
  items: readonly PublishItem[],
  since: number,
  context: NodeContext,
  done: OnAnswered,
): void {
  if (mustRefuseAsStale(since, context)) throw plainError('copies');
  store(access, withAddedAge(items, context.now() - since), context, done);
}

function failures(count: number, cause: unknown, { boundary }: NodeContext): PublishOutcome[] {
  return Array(count).fill({ error: boundary.handleError(cause).toBody() });
}

function storePart(
  access: Access,
  items: readonly PublishItem[],
  bytes: number,
  context: NodeContext,
  done: OnAnswered,
): void {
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
  const steps = publishInSteps(items, ports, () => context.now());
  context.core.slices.start(items.length > 1 ? countedAtIntake(steps, bytes, context) : steps, COST_PER_TURN);
}

function* countedAtIntake(steps: Work, bytes: number, { intake }: NodeContext): Work {
  intake.addInSlices(bytes);
  try {
    for (let step = steps.next(); step.done !== true; step = steps.next()) yield step.value;
  } finally {
    intake.addInSlices(-bytes);
  }
}
