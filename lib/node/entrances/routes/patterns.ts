/** `?match=` on the calls that read: a stream, a poll, a page of history, or the state. */

import { HalodError } from '../../../base/errors.js';
import { LIMITS } from '../../../base/limits.js';
import { TIMEOUTS } from '../../../base/timeouts.js';
import { rateError } from '../../../core/clients/session/request-costs.js';
import { encodeBase64 } from '../../../wire/base64.js';
import { historyJson } from '../../../wire/client/codec-json.js';
import { PATTERN_WAIT_S } from '../../../wire/client/pattern-pages.js';
import { areInDebt, type Quota } from '../../access/limits/quota.js';
import { wholeNumber } from '../../process/net/target.js';
import {
  type PatternContext,
  type PatternReading,
  PendingReads,
  readPage,
  readPageOrState,
  readStatePage,
} from '../../services/patterns/pages.js';
import { afterFrom, streamStartFrom } from '../http/request.js';
import { sendJson } from '../http/respond.js';
import { checkNotDraining, checkServing } from '../pipeline/serving.js';
import { PatternEventStream } from '../transports/pattern-stream.js';
import { LargeAnswers } from './large-answers.js';
import { checkStateSize } from './state.js';
import { admit, framingFor, type Reader, remainingValidMs, type SubscribeContext } from './subscribe.js';

const NO_WAIT_MS = 0;
/** Apart from the states of single channels, which must not wait for other nodes or the app's `authorize`. */
const LARGE_STATES = new LargeAnswers();

type PatternCallContext = PatternContext & SubscribeContext;

export interface PatternCall extends Omit<Reader, 'channels' | 'body'> {
  readonly quotas: readonly Quota[];
  /** The channel in the path, as in `/v1/history/a`; null if there is none. */
  readonly rest: string | null;
}

/** @throws HalodError */
export async function servePattern(
  kind: 'subscribe' | 'poll' | 'history' | 'state',
  call: PatternCall,
  context: PatternCallContext,
): Promise<void> {
  const { request, response, target, access, quotas } = call;
  const [match = '', ...otherMatches] = target.query.getAll('match');
  const hasConflictingParameter = ['channel', 'before', 'presence'].some((name) => target.query.has(name));
  if (otherMatches.length > 0 || hasConflictingParameter || call.rest !== null || request.method === 'POST')
    throw new HalodError(
      'bad-request',
      'match is one pattern, read with GET, and without a channel, before or presence',
    );
  checkServing(context);
  const pendingReads = new PendingReads();
  response.on('close', () => pendingReads.close());
  const reading = { context, client: access, match, pendingReads, since: Date.now() };
  if (kind === 'subscribe') return stream(call, reading);
  if (kind === 'state') return sendState(call, reading);
  const json = await pageJson(kind, call, reading);
  if (areInDebt(quotas)) throw rateError();
  for (const quota of quotas) quota.spend(0, json.length);
  sendJson(response, 200, json);
}

async function stream(call: PatternCall, reading: PatternReading<PatternCallContext>): Promise<void> {
  const { request, response, target, access } = call;
  const { context } = reading;
  const framing = framingFor(request.headers.accept);
  const after = streamStartFrom(request, target.query);
  checkNotDraining(context);
  if (context.core.balance.isFull) throw context.core.balance.refusal();
  const allowance = admit(call, 'connection', context);
  response.on('close', () => allowance.release());
  // the first page is read before the headers are sent, so that a refusal can still set the HTTP status
  const first = await readPage(reading, after, NO_WAIT_MS);
  if (!response.destroyed)
    await new PatternEventStream(response, { framing, access }, allowance, reading).run(after, first);
}

async function pageJson(
  kind: 'poll' | 'history',
  call: PatternCall,
  reading: PatternReading<PatternCallContext>,
): Promise<string> {
  const { query } = call.target;
  const [defaultS, maxS] =
    kind === 'poll' ? [TIMEOUTS.pollWaitMs / 1_000, TIMEOUTS.pollWaitMaxMs / 1_000] : [0, PATTERN_WAIT_S];
  const waitMs = Math.min((wholeNumber(query, 'wait', maxS) ?? defaultS) * 1_000, remainingValidMs(call.access));
  const limit = wholeNumber(query, 'limit', LIMITS.patternPageMax);
  if (limit === 0) throw new HalodError('bad-request', 'limit must be a whole number from 1');
  const { context, client, match } = reading;
  const isPoll = kind === 'poll' || waitMs > 0;
  const { balance } = context.core;
  // a full node still serves pages of history, because they wait only briefly and may be for a client that is already admitted
  if (kind === 'poll' && balance.isFull) throw balance.refusal();
  const allowance = admit(call, 'poll', context);
  const removeClient = kind === 'poll' ? balance.addClientWithoutSession() : undefined;
  const read = kind === 'poll' ? readPage : readPageOrState;
  let isListed = false;
  const onAllowed = (): void => {
    isListed = isPoll;
    if (isListed) context.userLog.onPatternPoll(client.user, match, waitMs);
  };
  context.stats.polls++;
  try {
    return historyJson(await read({ ...reading, onAllowed }, afterFrom(query) ?? 'now', waitMs, limit));
  } finally {
    if (isListed) context.userLog.onPatternPoll(client.user, match, NO_WAIT_MS);
    context.stats.polls--;
    removeClient?.();
    allowance.release();
  }
}

/** A state of several pages is read again in its turn, because a waiting request must not hold a page. */
async function sendState({ response, quotas }: PatternCall, reading: PatternReading): Promise<void> {
  const send = async (pagesMax: number): Promise<boolean> => {
    const json = await stateJson(reading, quotas, pagesMax);
    if (json !== null) sendJson(response, 200, json);
    return json !== null;
  };
  if (!(await send(1))) await LARGE_STATES.take(response, () => send(Number.POSITIVE_INFINITY));
}

/** Null if the state has more pages. The position is taken first, so that a reader which goes on from there misses no change. */
async function stateJson(reading: PatternReading, quotas: readonly Quota[], pagesMax: number): Promise<string | null> {
  const { position } = await readPage(reading, 'now', NO_WAIT_MS);
  const channels = new Map<string, Map<string, string>>();
  const base64: Record<string, string[]> = Object.create(null);
  let bytes = 0;
  for (let after: string | undefined = 'state', pages = 1; after !== undefined; pages++) {
    if (areInDebt(quotas)) throw rateError();
    const page = await readStatePage(reading, after);
    if (page.more && pages === pagesMax) return null;
    for (const { entry } of page.messages) {
      const { channel, key = '', data } = entry;
      const values = channels.get(channel) ?? new Map<string, string>();
      channels.set(channel, values);
      const json = typeof data === 'string' ? data : `"${encodeBase64(data)}"`;
      if (json === 'null' || entry.hidden) values.delete(key);
      else values.set(key, `${JSON.stringify(key)}:${json}`);
      if (typeof data !== 'string') {
        base64[channel] ??= [];
        base64[channel].push(key);
      }
      bytes += channel.length + key.length + json.length;
    }
    checkStateSize(bytes);
    after = page.more ? page.position : undefined;
  }
  for (const quota of quotas) quota.spend(0, bytes);
  const state = [...channels]
    .filter(([, values]) => values.size > 0)
    .map(([channel, values]) => `${JSON.stringify(channel)}:{${[...values.values()].join()}}`);
  const rest = { ...(Object.keys(base64).length > 0 && { base64 }), position };
  return `{"state":{${state.join()}},${JSON.stringify(rest).slice(1)}`;
}
