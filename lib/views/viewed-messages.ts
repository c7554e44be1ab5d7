/** The subscription behind one `useMessages` hook. */
import type { ChannelPattern, Client, Message, Subscription } from '../client/index.js';
import { subscribeWhenPossible } from './status.js';
import type { ViewedChannels } from './viewed-channels.js';

/** Calls `onMessage` until the returned function is called. */
export function listenToMessages(
  channels: ViewedChannels,
  channel: string | ChannelPattern | null,
  onMessage: (message: Message) => void,
): () => void {
  if (channel === null) return () => {};
  let subscription: Subscription | undefined;
  const subscribe = (after?: string): [Client, Subscription] => {
    const client = channels.client();
    // the cast is safe because a pattern's subscription also has `on` and `close`
    subscription = client.subscribe(channel as string, { after });
    return [client, subscription.on('message', onMessage)];
  };
  const stopTrying = subscribeWhenPossible(subscribe, ({ reason }) => console.warn('halod: %s', reason));
  return () => {
    stopTrying();
    subscription?.close();
  };
}
