/** For readers that the app cannot wait for. `now` only begins when a channel's owner learns of the reader, after its node has joined. */
import type { HalodError, Node } from '../index.js';
import { privateName } from './private-name.js';

/** Its messages only tell the time by the cluster's clock, which may be far from this machine's. */
const CLOCK = privateName('adapters#clock');
const FAILURES_MAX = 3;

export function isJoining({ state }: Node): boolean {
  return state === 'starting' || state === 'joining';
}

/**
 * A start that includes all messages from the moment of this call, and perhaps those of a round trip before. It is `now` if the
 * cluster cannot say.
 */
export async function positionNow(node: Node, channel: string): Promise<string> {
  const calledAt = performance.now();
  for (let failures = 0; failures < FAILURES_MAX; ) {
    try {
      await node.publish(CLOCK, null);
      const [tick] = (await node.history(CLOCK, { limit: 1 })).messages;
      if (tick === undefined) return 'now';
      return await positionAt(node, channel, tick.time - Math.ceil(performance.now() - calledAt));
    } catch (error) {
      // after `starting` the call has waited for ten seconds, and the node may wait much longer for its seeds
      if ((error as HalodError).code !== 'starting' || !isJoining(node)) failures++;
    }
  }
  return 'now';
}

async function positionAt(node: Node, channel: string, time: number): Promise<string> {
  for (let { messages } = await node.history(channel); messages.length > 0; ) {
    const earlier = messages.findLast((message) => message.time < time);
    if (earlier !== undefined) return earlier.position;
    ({ messages } = await node.history(channel, { before: messages[0]!.position }));
  }
  return 'start';
}
