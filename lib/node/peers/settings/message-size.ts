/** What a node tells its clients and its operator about a raised `--message-size`. */
import { LIMITS } from '../../../base/limits.js';
import type { NodeOptions } from '../../../config/options.js';
import { formatBytes } from '../../../config/values.js';
import { policyOf } from '../../disk/policy.js';

/** Room for the channel, the user, the id and the key of a message, which count towards retention too. */
const NAMES_BYTES = 2_048;

/** Undefined for the default, which clients assume. */
export function raisedMessageSize({ messageSize }: NodeOptions): number | undefined {
  return messageSize > LIMITS.dataBytesMax ? messageSize : undefined;
}

/** Names the channels that should keep several messages, but have no room for two of the largest. */
export function shortRetentionWarning(options: NodeOptions): string | undefined {
  const size = raisedMessageSize(options);
  if (size === undefined) return undefined;
  const short = policyOf(options)
    .rules.filter(({ messages, bytes }) => bytes < Math.min(messages, 2) * (size + NAMES_BYTES))
    .map(({ pattern, bytes }) => `${JSON.stringify(pattern)} (${formatBytes(bytes)})`);
  if (short.length === 0) return undefined;
  return `the history of ${short.join(', ')} has room for at most one message of --message-size (${formatBytes(size)}), so readers who reconnect may get a gap; raise --history-bytes, or historyBytes in --channels`;
}
