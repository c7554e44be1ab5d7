/**
 * Decides whose memory a message counts as. Adapters store what users send without a sender, and as the app's messages
 * these could evict the history of all others. The name of their channel therefore stands in for the sender.
 */

/**
 * The user is escaped as in adapters/ai/format.ts. That adapter cannot publish with `as`, because its pages take a
 * message with a sender for a forgery.
 */
const AI_CHANNEL = /^ai:([^:]+):(?:chat|turn|answer):/;
/**
 * The channels of GraphQL and Hocuspocus, the namespaces and sessions of Socket.IO, and the chunks of resumable-stream.
 * The app may choose the first word for the last two. crossws has only one channel, whose own limits suffice.
 */
const ADAPTER_PREFIX = /^#(?:graphql#|hocuspocus#|[^#]+#(?=\/|session#)|[^#]+:rs:chunk:)/;

/** Returns a user, or the prefix of an adapter, whose channels together count as one user. '' stands for the app. */
export function accountOf(sender: string, channel: string): string {
  if (sender !== '') return sender;
  if (channel.startsWith('#')) return ADAPTER_PREFIX.exec(channel)?.[0] ?? '';
  if (!channel.startsWith('ai:')) return '';
  return AI_CHANNEL.exec(channel)?.[1]?.replace(/%(?:25|3A|2A)/g, decodeURIComponent) ?? '';
}
