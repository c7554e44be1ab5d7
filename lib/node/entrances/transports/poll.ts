/** Connects a long-poll of the core to timers and the HTTP response. */

import { CLOSE, HalodError } from '../../../base/errors.js';
import { LongPoll, type LongPollRequest } from '../../../core/long-poll.js';
import { COST } from '../../../core/runtime/slices.js';
import type { Access } from '../../access/auth/authenticator.js';
import { type ChoiceFollower, choiceOf } from '../../access/chosen/choice.js';
import type { UserLog } from '../../access/logs/user-log.js';
import type { Boundary } from '../../process/boundary.js';
import type { CoreAccess } from '../../process/core-queries.js';
import type { Stats } from '../../process/stats.js';
import type { Trend } from '../../services/inspection/trend.js';
import { jsonOf } from '../connections/frames.js';
import type { Pingable, Pinger } from '../connections/pinger.js';
import type { WriteQueue } from '../connections/write-queue.js';
import type { DeliveryWatcher } from '../pipeline/connection.js';

export interface PollContext extends CoreAccess {
  readonly writes: WriteQueue;
  readonly pinger: Pinger;
  readonly unreached: DeliveryWatcher;
  readonly userLog: UserLog;
  readonly trend: Trend;
  readonly stats: Stats;
  readonly boundary: Boundary;
}

type HttpPollRequest = Omit<LongPollRequest, keyof Access> & { readonly access: Access };
const NO_ERROR = null;
/** A refresh may come between two polls, and only an answer tells the client of it. So for a while after one, polls are short. */
const AFTER_REFRESH = { forMs: 3_000, waitMs: 500 };

/** Resolves with the body of the answer. Stays pending if the client has already disconnected. @throws HalodError */
export function poll(request: HttpPollRequest, context: PollContext, disconnected: AbortSignal): Promise<string> {
  const { access, ...rest } = request;
  const { user, grants, firstConnectedAt, info } = access;
  const { core, stats, pinger, boundary, userLog } = context;
  return new Promise((resolve, reject) => {
    if (disconnected.aborted) return;
    const askedAt = Math.floor(core.clock.at(context.now()));
    const followsRefresh = askedAt - core.revocations.refreshedAt(user) < AFTER_REFRESH.forMs;
    const waitMs = followsRefresh ? Math.min(rest.waitMs, AFTER_REFRESH.waitMs) : rest.waitMs;
    let timer: NodeJS.Timeout | undefined;
    const guard = <A extends unknown[]>(act: (...args: A) => void): ((...args: A) => void) =>
      boundary.guard(act, (refusal) => longPoll.finish(refusal.toBody()));
    const longPoll: LongPoll<string> = new LongPoll<string>(
      { ...rest, waitMs, user, grants, firstConnectedAt, info },
      {
        core: {
          channels: core.channels,
          permissions: core.permissions,
          hasQueuedReads: () => core.hasQueuedReads(),
          openSession: (...args) => core.openSession(...args),
          // the core may answer during a call of another client, which must not get this poll's errors
          history: (channel, after, limit, answer, ...args) =>
            core.history(channel, after, limit, guard(answer), ...args),
        },
        now: () => context.now(),
        render: (entry) => {
          context.unreached.onPolled(user, entry);
          // older messages do not count towards the delivery latency, because they were waiting for the client
          if (entry.time >= askedAt) context.trend.onDelivery(entry.time);
          return jsonOf(entry);
        },
        setTimer: (ms) => {
          clearTimeout(timer);
          timer = setTimeout(
            guard(() => longPoll.onTimer()),
            ms,
          );
        },
        onUnexpectedError: (error) => longPoll.finish(boundary.handleError(error).toBody()),
        finishSoon: () => {
          // through the write queue, so that the answer includes all messages of this turn
          const flush = (): void => longPoll.finish(NO_ERROR);
          context.writes.add({ queuedFor: 'none', flushCost: 5 * COST.send, flush }, 0);
        },
        onFinished: (error) => {
          clearTimeout(timer);
          pinger.delete(pingable);
          choiceOf(access)?.unfollow(follower);
          stats.deliveries += longPoll.messages.length;
          stats.channelGaps += longPoll.gaps.length;
          for (const { channel, reason } of longPoll.gaps) userLog.onGap(user, channel, reason);
          if (error !== null) userLog.onDisconnect(user, error.code, error.message);
          else if (!disconnected.aborted) userLog.onPollAnswered(user, rest.positions.channels);
          // later, because `release` calls the core, which may still be running
          const answer = (): void => {
            stats.polls--;
            const pollsAgain = error === null && !disconnected.aborted;
            longPoll.release(pollsAgain);
            if (error) reject(new HalodError(error.code, error.message));
            else resolve(longPoll.answer());
          };
          setImmediate(boundary.guard(answer, reject));
        },
      },
    );
    // only for `shutDown`, which the pinger calls when the node stops
    const pingable: Pingable = {
      alive: true,
      pingBucket: 0,
      ping: () => undefined,
      onPingTimeout: () => undefined,
      shutDown: () => longPoll.close(CLOSE.draining, ''),
      terminate: () => undefined,
    };
    // the next poll gets the new channels
    const follower: ChoiceFollower = { onChoice: () => new Promise((done) => longPoll.refresh(done)) };
    stats.polls++;
    pinger.add(pingable);
    choiceOf(access)?.follow(follower);
    guard(() => {
      // the position confirms what earlier answers have brought
      const ownPosition = rest.positions.positionOf(`@${user}`);
      if (ownPosition !== undefined) context.unreached.onPollFrom(user, ownPosition);
      longPoll.start();
    })();
    disconnected.addEventListener('abort', () => longPoll.finish(NO_ERROR), { once: true });
  });
}
