/** The pipeline for single requests, such as those over HTTP: who sends one, what it costs, and what it may publish. */

import type { IncomingMessage } from 'node:http';
import { plainError } from '../../../base/error-meanings.js';
import { isPromise } from '../../../base/is-promise.js';
import { type BatchPorts, publishInSteps, withAddedAge } from '../../../core/clients/session/publish-batch.js';
import { MESSAGE_OVERHEAD_BYTES } from '../../../core/delivery/routing/publish-windows.js';
import type { Random } from '../../../core/runtime/random.js';
import { COST_PER_TURN, type Work } from '../../../core/runtime/slices.js';
import type { PublishItem, PublishOutcome } from '../../../wire/messages.js';
import type { Access, Authenticator, Credentials } from '../../access/auth/authenticator.js';
import type { PublishChecks } from '../../access/auth/publish-checks.js';
import { Turns } from '../../access/auth/turns.js';
import type { Choices } from '../../access/chosen/choices.js';
import { BYTES_PER_TURN, type Intake } from '../../access/limits/intake.js';
import type { Quota } from '../../access/limits/quota.js';
import type { Quotas } from '../../access/limits/quotas.js';
import type { UserLog } from '../../access/logs/user-log.js';
import type { Boundary } from '../../process/boundary.js';
import type { CoreAccess } from '../../process/core-queries.js';
import type { Stats } from '../../process/stats.js';
import { ID_BYTES } from '../../services/publish.js';
import { SMALL_BODY_BYTES } from './body-budget.js';
import { mustRefuseAsStale } from './stale.js';

/** Shorter waits are not added to a message's age. A request may spend as long in the network, which is not counted either. */
const NEGLIGIBLE_WAIT_MS = 10;

export interface AdmissionContext {
  readonly authenticator: Authenticator;
  readonly choices: Choices;
  readonly quotas: Quotas;
}

export interface StoringContext extends CoreAccess {
  readonly publishChecks: PublishChecks;
  readonly intake: Intake;
  readonly random: Random;
  readonly userLog: UserLog;
  readonly stats: Stats;
  readonly boundary: Boundary;
}

type OnAnswered = (outcomes: readonly PublishOutcome[]) => void;

/** Identifies the caller, and charges it for the request and the `bytes` of its body. Apps have no quotas. @throws HalodError */
export async function admitRequest(
  request: IncomingMessage,
  credentials: Credentials,
  bytes: number,
  { authenticator, choices, quotas }: AdmissionContext,
): Promise<{ readonly access: Access; readonly quotas: readonly Quota[] }> {
  const hasApiKey = authenticator.isApiKey(credentials.bearer);
  if (!hasApiKey) await quotas.waitForTurn(request);
  const addressQuotas = hasApiKey ? [] : quotas.chargeAddress(request, bytes);
  let access = authenticator.authenticate(credentials, request);
  if (isPromise(access)) {
    access = await access;
    // tokens are checked in other threads, so hundreds of requests may continue here in the same turn
    await quotas.waitForTurn(request);
  }
  access = choices.attachTo(access);
  return { access, quotas: access.grants.isApp ? [] : [...addressQuotas, ...quotas.chargeUser(access.user, bytes)] };
}

/** Waits at the intake. A large body is never refused here, because body-budget.ts has already admitted it. @throws HalodError */
export function passIntake({ length }: string, { intake }: StoringContext): Promise<void> {
  return length > SMALL_BODY_BYTES ? intake.pass(length) : intake.passOrRefuse(length);
}

/** Adds the time since the request arrived to the ages of its messages, unless it has hardly waited. */
export function agedSince(
  arrivedAt: number,
  items: readonly PublishItem[],
  context: StoringContext,
): readonly PublishItem[] {
  const waitedMs = context.now() - arrivedAt;
  return waitedMs < NEGLIGIBLE_WAIT_MS ? items : withAddedAge(items, waitedMs);
}

/** Stores the messages, after asking `authorize` and the publish hook if these apply. Each has its own outcome. */
export function publishAs(
  access: Access,
  items: readonly PublishItem[],
  context: StoringContext,
  done: OnAnswered,
): void {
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
function store(access: Access, items: readonly PublishItem[], context: StoringContext, done: OnAnswered): void {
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
  context: StoringContext,
  done: OnAnswered,
): void {
  if (mustRefuseAsStale(since, context)) throw plainError('copies');
  store(access, withAddedAge(items, context.now() - since), context, done);
}

function failures(count: number, cause: unknown, { boundary }: StoringContext): PublishOutcome[] {
  return Array(count).fill({ error: boundary.handleError(cause).toBody() });
}

function storePart(
  access: Access,
  items: readonly PublishItem[],
  bytes: number,
  context: StoringContext,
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

function* countedAtIntake(steps: Work, bytes: number, { intake }: StoringContext): Work {
  intake.addInSlices(bytes);
  try {
    for (let step = steps.next(); step.done !== true; step = steps.next()) yield step.value;
  } finally {
    intake.addInSlices(-bytes);
  }
}
