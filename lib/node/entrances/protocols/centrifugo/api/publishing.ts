/** Turns `publish` and `broadcast` into messages of halod. */

import { createHash } from 'node:crypto';
import type { Duplex } from 'node:stream';
import { plainError } from '../../../../../base/error-meanings.js';
import { HalodError } from '../../../../../base/errors.js';
import { LIMITS } from '../../../../../base/limits.js';
import type { NodeOptions } from '../../../../../config/options.js';
import { decodeStrictBase64 } from '../../../../../wire/base64.js';
import type { PublishItem, PublishOutcome } from '../../../../../wire/messages.js';
import type { Access } from '../../../../access/auth/authenticator.js';
import type { Revoker } from '../../../../access/auth/revoker.js';
import type { AdminLog } from '../../../../access/logs/admin-log.js';
import type { PublishContext } from '../../../../services/publish.js';
import { publishAs, type StoringContext } from '../../../pipeline/requests.js';
import { mustRefuseAsStale } from '../../../pipeline/stale.js';
import { dataOf } from '../codecs.js';
import { streamPositionOf } from '../offsets.js';
import { keepsHistory } from '../queries.js';
import type { Params } from './params.js';
import { type ApiReply, failure, replyJson } from './reply.js';

export interface ServerApiContext extends StoringContext, PublishContext {
  readonly options: NodeOptions;
  readonly revoker: Revoker;
  readonly adminLog: AdminLog;
}

export interface Caller {
  readonly access: Access;
  readonly context: ServerApiContext;
  readonly socket: Duplex;
}

/** The overhead that each step of a call is charged at the intake, in addition to its data. */
const STEP_BYTES = 1_024;

/** Idempotency keys that can be used as message ids. Others are hashed. */
const PLAIN_KEY = new RegExp(`^[ -~]{1,${LIMITS.messageIdBytesMax}}$`);

/** The parameter `delta` is only a hint, and is ignored. @throws HalodError */
export function messageOf(params: Params, channel: string, { context }: Caller): PublishItem {
  params.refuseIfSet('tags', 'version');
  const base64 = params.text('b64data');
  const sent = base64 === '' ? (params.any('data') as string | undefined) : decodeStrictBase64(base64);
  const data = dataOf(sent, context.options.messageSize);
  const message: { -readonly [K in keyof PublishItem]: PublishItem[K] } = { channel, data };
  const key = params.text('idempotency_key');
  if (key !== '') message.id = PLAIN_KEY.test(key) ? key : createHash('sha256').update(key).digest('base64url');
  if (params.flag('skip_history')) message.kind = 'ephemeral';
  return message;
}

/** Each step of a call after the first waits at the intake again, so that a long call blocks no other work. @throws HalodError `copies` */
export async function waitForNextStep(messages: readonly PublishItem[], context: ServerApiContext): Promise<void> {
  const since = context.now();
  await context.intake.pass(messages.reduce((sum, { data }) => sum + data.length, STEP_BYTES));
  if (mustRefuseAsStale(since, context)) throw plainError('copies');
}

/** Resolves with a reply for each message. Publishes in batches of the size that halod's own API allows. */
export async function publishAll(messages: readonly PublishItem[], { access, context }: Caller): Promise<ApiReply[]> {
  const replies: ApiReply[] = [];
  for (let from = 0; from < messages.length; from += LIMITS.batchMessagesMax) {
    const part = messages.slice(from, from + LIMITS.batchMessagesMax);
    if (from > 0) await waitForNextStep(part, context);
    const outcomes = await new Promise<readonly PublishOutcome[]>((done) => publishAs(access, part, context, done));
    for (const [i, outcome] of outcomes.entries()) replies.push(replyOf(outcome, part[i]!, context));
  }
  return replies;
}

function replyOf(outcome: PublishOutcome, { channel, kind }: PublishItem, context: ServerApiContext): ApiReply {
  if ('error' in outcome) return failure(outcome.error);
  if (kind === 'ephemeral' || !keepsHistory(context, channel)) return { result: '{}' };
  const { offset, epoch } = streamPositionOf(outcome.position);
  return { result: `{"offset":${offset},"epoch":"${epoch}"}` };
}

export async function broadcast(params: Params, caller: Caller): Promise<string> {
  const channels = params.texts('channels');
  if (channels.length === 0) throw new HalodError('bad-request', 'channels is missing');
  let message: PublishItem;
  try {
    message = messageOf(params, channels[0]!, caller);
  } catch (error) {
    caller.context.stats.publishesRefused += channels.length;
    throw error;
  }
  const messages = channels.map((channel) => ({ ...message, channel }));
  const replies = await publishAll(messages, caller);
  return `{"responses":[${replies.map((reply) => replyJson(reply)).join(',')}]}`;
}
