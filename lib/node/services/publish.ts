/** Publishes and deletes messages for an app. Each request is retried with the same id for up to 30 seconds. */

import type { Duplex } from 'node:stream';
import { setTimeout as delay } from 'node:timers/promises';
import { plainError } from '../../base/error-meanings.js';
import { HalodError } from '../../base/errors.js';
import { warnOfMisspellings } from '../../base/misspelling.js';
import { type AppendRequest, errorOfRefusal, OVERLOADED } from '../../core/log/append.js';
import type { Random } from '../../core/runtime/random.js';
import { checkKeyOptions, KEY_FIELDS, type KeyFields, keyFieldsOf } from '../../wire/client/key-fields.js';
import type { AppendResult } from '../../wire/entry/entry.js';
import type { NodeId } from '../../wire/ids.js';
import { kindOf } from '../../wire/message-kind.js';
import type { PublishedResult } from '../../wire/messages.js';
import { checkChannel, checkId, checkUser, PUBLISHER_NAME } from '../../wire/names.js';
import { encodeData } from '../../wire/payload.js';
import type { Intake } from '../access/limits/intake.js';
import type { OwnPublishes } from '../access/limits/own-publishes.js';
import { append, type CoreAccess } from '../process/core-queries.js';
import { type PublishCaller, PublishRetries } from './publish-retries.js';
import type { RetryOrder } from './retry-order.js';

export interface PublishContext extends CoreAccess {
  readonly random: Random;
  readonly intake: Intake;
  readonly ownPublishes: OwnPublishes;
  readonly retryOrder: RetryOrder;
}

/** The options of `node.publish`. */
export interface AppPublishOptions extends KeyFields {
  /** An idempotency key: a channel stores only one message with this id. Default: a random id. */
  readonly id?: string;
  /** The user that readers see as the sender. */
  readonly as?: string;
  /** If `false`, the message goes only to current subscribers and is not stored. It may be lost. Default: `true`. */
  readonly keep?: boolean;
  /** Delivers the message only to the subscribers at the node with this id. It needs `keep: false`. */
  readonly toNode?: string;
  /**
   * Ends the channel. With `true`, subscriptions close after this message, or without it if `data` is `null`. With
   * `'error'`, they fail with `data` as the reason.
   */
  readonly end?: boolean | 'error';
}

const OPTION_NAMES: readonly (keyof AppPublishOptions)[] = ['id', 'as', 'keep', 'toNode', 'end', ...KEY_FIELDS];

/** Number of random bytes in a message id that the node chooses. Few, because the id stays in memory with the message. */
export const ID_BYTES = 8;
export const ALL_MESSAGES = null;
const NO_SENDER = "as must name a user; without it, anyone's message with this id is deleted";

/** A checked message that does not have its random id yet. */
export type Draft = Omit<AppendRequest, 'done' | 'firstTriedAt'>;

/** Checks and encodes a message. Call it before any `await`, after which the app may change `data`. @throws HalodError */
export function draftOf(channel: string, data: unknown, options: AppPublishOptions, messageSize?: number): Draft {
  const { id, as = '', toNode } = options;
  checkChannel(channel);
  checkKeyOptions(options, OPTION_NAMES);
  warnOfMisspellings(Object.keys(options), OPTION_NAMES);
  if (id !== undefined) checkId(id);
  const user = checkUser(as);
  const kind = kindOf(options);
  if (toNode !== undefined && (kind !== 'ephemeral' || typeof toNode !== 'string' || !PUBLISHER_NAME.test(toNode))) {
    throw new HalodError('bad-request', 'toNode is the id of a node, and goes with keep: false');
  }
  const draft = {
    channel,
    user,
    explicitId: id ?? '',
    publisher: '',
    seq: 0,
    data: encodeData(data, messageSize),
    kind,
    toNode: toNode as NodeId,
  };
  return Object.assign(draft, keyFieldsOf(options, kind));
}

/** A message without an id gets a random one. @throws HalodError */
export function publish(context: PublishContext, draft: Draft): Promise<PublishedResult> {
  const hasId = draft.explicitId !== '';
  return store(context, hasId ? draft : { ...draft, explicitId: context.random.name(ID_BYTES) });
}

/** Publishes a numbered message. `isOldest`: whether no earlier message of its publisher is being retried. @throws HalodError */
export function publishNumbered(
  context: PublishContext,
  draft: Draft,
  isOldest: () => boolean,
): Promise<PublishedResult> {
  return store(context, draft, { isOldest });
}

/**
 * Deletes the message with this id, or `ALL_MESSAGES` so far. With `as`, it deletes only that user's message.
 * For a request over a `connection`, retries end when the connection closes. The error `copies` is then not retried, so that the
 * caller learns at once that too few nodes are up.
 * @throws HalodError
 */
export function deleteMessages(
  context: PublishContext,
  channel: string,
  id: string | null,
  { as, connection }: { readonly as?: string | undefined; readonly connection?: Duplex } = {},
): Promise<PublishedResult> {
  if (id !== ALL_MESSAGES) checkId(id);
  if (as === '') throw new HalodError('bad-request', NO_SENDER);
  if (as !== undefined && id === ALL_MESSAGES) throw new HalodError('bad-request', 'as goes with the id of a message');
  const explicitId = context.random.name(ID_BYTES);
  return store(context, { ...draftOf(channel, id, { as: as ?? '' }), explicitId, kind: 'deletion' }, { connection });
}

async function store(context: PublishContext, message: Draft, caller: PublishCaller = {}): Promise<PublishedResult> {
  const { channel } = message;
  const { ownPublishes, retryOrder, intake } = context;
  const { connection } = caller;
  // a request over a connection skips the queue of the app's own calls: it needs no order with them, and could become stale there
  const isQueued = connection === undefined;
  if (isQueued && !ownPublishes.memory.tryBegin(message.data.length)) throw intake.refusal();
  // the owner keeps numbered messages in order, and ephemeral ones must not wait
  const call = isQueued && message.seq === 0 && message.kind !== 'ephemeral' ? retryOrder.begin(channel) : null;
  const retries = new PublishRetries(context, caller);
  const appendInTime = (): Promise<AppendResult> =>
    retries.isPastDeadline ? Promise.resolve(OVERLOADED) : append(context, message, retries.firstTriedAt);
  const appendInOrder = call === null ? appendInTime : () => retryOrder.sendOrWait(call, appendInTime, attempt);
  const attempt = (isAgain = true): Promise<AppendResult> => {
    if (isQueued) return ownPublishes.run(message.data.length, appendInOrder, isAgain);
    return isAgain && connection.destroyed ? Promise.reject(plainError('timeout')) : appendInTime();
  };
  let isAnswered = false;
  try {
    let result = await attempt(false);
    while (!result.ok) {
      const error = errorOfRefusal(result);
      isAnswered = !error.retry;
      const waitMs = retries.delayOrThrow(error);
      result = await (call === null ? delay(waitMs).then(() => attempt()) : retryOrder.retry(call, waitMs, attempt));
    }
    isAnswered = true;
    return { id: result.id, channel, position: result.position, copies: result.copies };
  } finally {
    if (isQueued) ownPublishes.memory.end(message.data.length);
    if (call !== null) retryOrder.end(call, isAnswered);
  }
}
