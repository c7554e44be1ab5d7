/**
 * Finds where to start a subscription that the app cannot wait for. `after: 'now'` would miss messages, because it only
 * takes effect once this node has joined and the channel's owner has learned of the subscription.
 */
import type { HalodError, Node } from '../index.js';
import { privateName } from './private-name.js';

/** A message to this channel is published only to read the cluster's clock, which may be far from this machine's. */
const CLOCK_CHANNEL = privateName('adapters#clock');
const FAILURES_MAX = 3;

export function isJoining({ state }: Node): boolean {
  return state === 'starting' || state === 'joining';
}

/**
 * Returns a value for `after` that includes all messages from the moment of this call, and perhaps those of one round
 * trip earlier. Falls back to `now` if the cluster does not answer.
 */
export async function positionNow(node: Node, channel: string): Promise<string> {
  const calledAt = performance.now();
  for (let failures = 0; failures < FAILURES_MAX; ) {
    try {
      await node.publish(CLOCK_CHANNEL, null);
      const [tick] = (await node.history(CLOCK_CHANNEL, { limit: 1 })).messages;
      if (tick === undefined) return 'now';
      const calledAtInCluster = tick.time - Math.ceil(performance.now() - calledAt);
      return await positionAt(node, channel, calledAtInCluster);
    } catch (error) {
      // `starting` is not a failure while the node joins: the call gives up after ten seconds, but seeds may take much longer
      if ((error as HalodError).code !== 'starting' || !isJoining(node)) failures++;
    }
  }
  return 'now';
}

/** The position of the last message before `time`, or `start` if there is none. */
async function positionAt(node: Node, channel: string, time: number): Promise<string> {
  for (let { messages } = await node.history(channel); messages.length > 0; ) {
    const earlier = messages.findLast((message) => message.time < time);
    if (earlier !== undefined) return earlier.position;
    ({ messages } = await node.history(channel, { before: messages[0]!.position }));
  }
  return 'start';
}
