/**
 * Finds where to start a subscription that the app cannot wait for. `after: 'now'` would miss messages, because it only
 * takes effect once this node has joined and the channel's owner has learned of the subscription.
 */
import type { HalodError, Node } from '../index.js';
import { privateName } from './private-name.js';

/** A message to this channel is published only to read the cluster's clock, which may be far from this machine's. */
const CLOCK_CHANNEL = privateName('adapters#clock');
const FAILURES_MAX = 3;
/** A slower reading of the cluster's clock is repeated, because it would include messages from long before the call. */
const ROUND_TRIP_MS_MAX = 1_000;
const READINGS_MAX = 3;
/** The cluster's clock follows a machine's clock if they differ by less than this. */
const CLOCKS_DIFFER_MS = 1_000;

export function isJoining({ state }: Node): boolean {
  return state === 'starting' || state === 'joining';
}

/**
 * Returns a value for `after` that includes all messages from the moment of this call, and perhaps those of the
 * second before. Falls back to `now` if the cluster does not answer.
 */
export async function positionNow(node: Node, channel: string): Promise<string> {
  const calledAt = performance.now();
  // −1, because nodes round times down
  const byMachine = Date.now() - 1;
  for (let failures = 0; failures < FAILURES_MAX;) {
    try {
      const byCluster = await clusterTimeAt(node, calledAt);
      if (byCluster === undefined) return 'now';
      // a node that has just gained slots dates its messages ahead, so the earlier of two plausible times counts
      const time = byCluster - byMachine < CLOCKS_DIFFER_MS ? Math.min(byCluster, byMachine) : byCluster;
      return await positionAt(node, channel, time);
    } catch (error) {
      // `starting` is not a failure while the node joins: the call gives up after ten seconds, but seeds may take much longer
      if ((error as HalodError).code !== 'starting' || !isJoining(node)) failures++;
    }
  }
  return 'now';
}

/** The cluster's time at an earlier value of `performance.now()`. It is too early by up to one round trip. */
async function clusterTimeAt(node: Node, moment: number): Promise<number | undefined> {
  for (let readings = 1; ; readings++) {
    const askedAt = performance.now();
    await node.publish(CLOCK_CHANNEL, null);
    const [tick] = (await node.history(CLOCK_CHANNEL, { limit: 1 })).messages;
    if (tick === undefined) return undefined;
    const now = performance.now();
    if (now - askedAt <= ROUND_TRIP_MS_MAX || readings === READINGS_MAX) return tick.time - Math.ceil(now - moment);
  }
}

/** The position of the last message before `time`, or `start` if there is none. */
async function positionAt(node: Node, channel: string, time: number): Promise<string> {
  for (let { messages } = await node.history(channel); messages.length > 0;) {
    const earlier = messages.findLast((message) => message.time < time);
    if (earlier !== undefined) return earlier.position;
    ({ messages } = await node.history(channel, { before: messages[0]!.position }));
  }
  return 'start';
}
