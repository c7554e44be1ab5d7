/** Turns `publish` and `broadcast` into messages of halod. */
import { createHash } from 'node:crypto';
import { decodeStrictBase64 } from '../../../../wire/base64.js';
import type { Data, PublishItem, PublishOutcome } from '../../../../wire/client.js';
import { HalodError } from '../../../../wire/errors.js';
import { TOO_DEEP, tooDeep } from '../../../../wire/json.js';
import { LIMITS } from '../../../../wire/limits.js';
import { checkSize } from '../../../../wire/payload.js';
import type { Access } from '../../../auth/authenticator.js';
import { publishAs } from '../../../gate/requests.js';
import type { NodeContext } from '../../../node-context.js';
import { streamPositionOf } from '../offsets.js';
import type { Params } from './params.js';
import { type ApiReply, failure, replyJson } from './reply.js';

export interface Caller {
  readonly access: Access;
  readonly context: NodeContext;
}

/** Keys that are a valid id as they are. */
const PLAIN_KEY = new RegExp(`^[ -~]{1,${LIMITS.messageIdBytesMax}}$`);

/** `delta` is only a hint, and is ignored. @throws HalodError */
export function messageOf(params: Params, channel: string): PublishItem {
  params.refuse('tags', 'version');
  const message: { -readonly [K in keyof PublishItem]: PublishItem[K] } = { channel, data: checkSize(dataOf(params)) };
  const key = params.text('idempotency_key');
  if (key !== '') message.id = PLAIN_KEY.test(key) ? key : createHash('sha256').update(key).digest('base64url');
  if (params.flag('skip_history')) message.kind = 'ephemeral';
  return message;
}

function dataOf(params: Params): Data {
  const base64 = params.text('b64data');
  if (base64 !== '') return decodeStrictBase64(base64);
  const data = params.any('data');
  if (data === TOO_DEEP) throw tooDeep();
  if (data === undefined) throw new HalodError('bad-request', 'data is missing');
  return data as string;
}

/** Resolves with a reply for each message. No more are under way at a time than in a request to halod's own API. */
export async function publishAll(messages: readonly PublishItem[], { access, context }: Caller): Promise<ApiReply[]> {
  const replies: ApiReply[] = [];
  for (let from = 0; from < messages.length; from += LIMITS.batchMessagesMax) {
    const part = messages.slice(from, from + LIMITS.batchMessagesMax);
    const outcomes = await new Promise<readonly PublishOutcome[]>((done) => publishAs(access, part, context, done));
    for (const [i, outcome] of outcomes.entries()) replies.push(replyOf(outcome, part[i]!));
  }
  return replies;
}

function replyOf(outcome: PublishOutcome, { kind }: PublishItem): ApiReply {
  if ('error' in outcome) return failure(outcome.error);
  if (kind === 'ephemeral') return { result: '{}' };
  const { offset, epoch } = streamPositionOf(outcome.position);
  return { result: `{"offset":${offset},"epoch":"${epoch}"}` };
}

export async function broadcast(params: Params, caller: Caller): Promise<string> {
  const channels = params.texts('channels');
  if (channels.length === 0) throw new HalodError('bad-request', 'channels is missing');
  const message = messageOf(params, '');
  const replies = await publishAll(
    channels.map((channel) => ({ ...message, channel })),
    caller,
  );
  return `{"responses":[${replies.map((reply) => replyJson(reply)).join(',')}]}`;
}
