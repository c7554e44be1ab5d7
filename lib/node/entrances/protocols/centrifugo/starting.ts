/** Starts the subscription of a Centrifugo client, and recovers the messages that it has missed. */
import { setTimeout as delay } from 'node:timers/promises';
import { HalodError } from '../../../../base/errors.js';
import type { After } from '../../../../wire/messages.js';
import { checkChannel } from '../../../../wire/names.js';
import { formatPosition } from '../../../../wire/position/position.js';
import type { CoreAccess } from '../../../process/core-queries.js';
import { parseEpoch, positionAt } from './offsets.js';
import { keepsHistory, readNewestPosition } from './queries.js';
import type { CommandOf, SubscribeResult } from './schema.js';
import type { ChannelSubscription } from './subscription.js';

type Request = CommandOf<'subscribe'>;

/** In the `flag` of a request: the client wants an error in place of `recovered: false`. */
const REJECT_UNRECOVERED = 2;
/** Clients wait 5 s for a reply, and the last attempt may take 1.5 s (`FEED_TIMES.startWaitMs`). */
const SEARCH_WAIT_MS = 2_500;
const SEARCH_RETRY_MS = 250;

/** Builds the result for the reply, which must then be sent at once. @throws HalodError if the subscription has ended meanwhile */
export type TakeResult = () => SubscribeResult;

/**
 * Where the client wants to start; null if its offset and epoch stand for no position in this channel. Returns a promise only if
 * the channel's owner must be asked, because the client's last message is in a log that its epoch does not name, or if
 * this node may be the restarted first node of the client's cluster.
 * @throws HalodError
 */
export function startOf(context: CoreAccess, channel: string, request: Request): After | null | Promise<After | null> {
  checkChannel(channel);
  if (!request.recover || !keepsHistory(context, channel)) return 'now';
  const awaitsHistory = context.core.awaitsHistory(context.now());
  const found = findPosition(context, channel, request);
  if (!awaitsHistory || typeof found === 'string') return found;
  const retry = () => delay(SEARCH_RETRY_MS, undefined, { ref: false }).then(() => startOf(context, channel, request));
  return Promise.resolve(found).then((after) => after ?? retry());
}

function findPosition(context: CoreAccess, channel: string, request: Request): string | null | Promise<string | null> {
  const { offset = 0 } = request;
  const epoch = parseEpoch(request.epoch ?? '', context.core.clock.beganAt);
  if (epoch === null) return null;
  const position = positionAt(offset, epoch);
  if (position !== null) return formatPosition(position);
  const unreachable = context.core.channels.health.whyCannotRead(channel);
  if (unreachable !== null) throw unreachable;
  return readNewestPosition(context, channel).then((newest) => {
    const found = positionAt(offset, epoch, newest.keys());
    return found && formatPosition(found);
  });
}

/**
 * As in Centrifugo, a client that cannot recover all that it has missed gets none of it, and starts with new messages.
 * `after` comes from `startOf`, so null means that recovery is impossible. `subscribe` sends the request to the session.
 * @throws HalodError
 */
export async function start(
  subscription: ChannelSubscription,
  after: After | null,
  request: Request,
  subscribe: (after: After) => void,
): Promise<TakeResult> {
  const startAt = async (at: After): Promise<boolean> => {
    const started = subscription.expectStart();
    subscribe(at);
    const answer = await started;
    if ('error' in answer) throw new HalodError(answer.error.code, answer.error.message);
    return answer.recovered;
  };
  const isRecovering = request.recover === true && after !== 'now';
  const giveUpAt = performance.now() + SEARCH_WAIT_MS;
  let isRecovered = (await startAt(after ?? 'now')) && after !== null;
  // neither recovered nor a gap: the owner is still searching for the messages, for example just after a partition
  while (isRecovering && after !== null && !isRecovered && !subscription.isTruncated && performance.now() < giveUpAt) {
    await delay(SEARCH_RETRY_MS, undefined, { ref: false });
    isRecovered = await startAt(after);
  }
  if (isRecovering && !isRecovered) {
    if ((request.flag ?? 0) & REJECT_UNRECOVERED) throw new HalodError('gap');
    if (after !== null) await startAt('now');
  }
  await subscription.joinsAndLeaves?.firstList;
  return () => {
    subscription.checkNotEnded();
    if (!isRecovering) return subscription.result();
    return isRecovered
      ? subscription.recoveredResult(request.offset ?? 0)
      : { ...subscription.result(), was_recovering: true };
  };
}
