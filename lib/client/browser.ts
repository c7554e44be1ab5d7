/** `halod/client` for browsers, workers and any other platform with the standard WebSocket. The other entries build on it. */
import type { ReceivedData } from '../wire/channel-types.js';
import { Client } from './client.js';
import type { ClientOptions, PublisherOptions } from './options.js';
import { WEB } from './platform.js';
import { Publisher } from './publisher.js';

/**
 * Connects to a cluster through any of its nodes. Returns the client at once, whose `state` events report the progress. `T` is
 * the type of data in the user's own channel, `@<user>`.
 */
export function connect<T = ReceivedData<`@${string}`>>(
  urls: string | readonly string[],
  options?: ClientOptions,
): Client<T> {
  return new Client<T>(WEB, urls, options);
}

/** A client for app servers. It only publishes, and is optimised for many messages. */
export function publisher(urls: string | readonly string[], options?: PublisherOptions): Publisher {
  return new Publisher(WEB, urls, options);
}

export { EXPLAINED_ERRORS as ERRORS } from '../base/error-meanings.js';
export { type ErrorBody, type ErrorCode, HalodError } from '../base/errors.js';
export type { Register } from '../wire/channel-types.js';
export type { PresentMember, PublishedResult, PublishOutcome, WireMessage as Message } from '../wire/messages.js';
export type {
  ChannelPattern,
  History,
  HistoryOptions,
  PatternEvents,
  PatternOptions,
  PatternState,
  Presence,
} from '../wire/queries.js';
export { slotOf } from '../wire/slot.js';
export type { Client, ClientEvents } from './client.js';
export type { ClientGap, ClientState, ExportedState } from './core/ports.js';
export type { OutboxStorage } from './core/saved-message.js';
export type {
  ClientOptions,
  KeyOptions,
  PendingMessage,
  PresenceState,
  PublisherOptions,
  PublishOptions,
  SubscribeOptions,
  Unsent,
} from './options.js';
export type { PatternSubscription } from './pattern-subscription.js';
export type { OutgoingMessage, Publisher } from './publisher.js';
export type { ByteSocket, ByteSocketEvents } from './socket.js';
export type { Subscribed, Subscription, SubscriptionEvents } from './subscription.js';
export type { TransportName } from './transports/transport.js';
