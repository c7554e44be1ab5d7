/** Finds out what a channel has had since a moment in this page, for which the page has no position. */
import type { Client, HalodError, History, Subscription } from '../client/index.js';

/** A request asks for this much more, because its way to the node takes time. */
export const TRANSIT_MS = 1_000;
const RETRY_MS = 1_000;
const EMPTY_POSITION = '1~';

/** A time in this page. `order` tells apart what happens within one tick of the clocks. */
export interface Moment {
  readonly order: number;
  readonly pageTime: number;
  readonly date: number;
}

let moments = 0;

export function nextMoment(): Moment {
  return { order: ++moments, pageTime: performance.now(), date: Date.now() };
}

/** Uses both clocks, because one stops while the device sleeps, and the other can be set back. */
export function msSince({ pageTime, date }: Moment): number {
  return Math.max(performance.now() - pageTime, Date.now() - date);
}

export function historySince(moment: Moment, client: Client, channel: string): Promise<History> {
  return client.history(channel, { after: `recent-${Math.ceil(msSince(moment)) + TRANSIT_MS}` });
}

/**
 * Calls `listener` if the subscription may have missed messages. A deletion counts, because its message may have been
 * published while the client was offline, or skipped by a source. The position in a channel that has had no message names
 * nothing, so it causes no gap after the cluster has lost or forgotten the channel. Such a subscription asks after each
 * reconnect whether the nodes know the whole time since the last one.
 */
export function onMissed(subscription: Subscription, client: Client, listener: () => void): void {
  let subscribedAt: Moment | undefined;
  const check = async (since: Moment): Promise<void> => {
    const page = await historySince(since, client, subscription.channel).catch((error: HalodError) => error);
    if (subscription.closed) return;
    if (page instanceof Error && page.retry) setTimeout(check, RETRY_MS, since);
    else if (page instanceof Error || page.gap) listener();
  };
  subscription
    .on('gap', listener)
    .on('deleted', listener)
    .on('subscribed', ({ position }) => {
      if (subscribedAt && position === EMPTY_POSITION) void check(subscribedAt);
      subscribedAt = nextMoment();
    });
}
