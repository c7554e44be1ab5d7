/** `halod/react`: hooks for channels. Components that show the same channel share its subscription and its messages. */
'use client';

// as a whole, because a missing name would fail before the provider can say that React is too old
import * as React from 'react';
import type { ChannelPattern, Client, Message, PresenceState } from '../client/index.js';
import { LiveQuery, type LiveUpdatesOptions, queryHashOf } from '../views/queries/live-query.js';
import { channelView, stateView, streamView } from '../views/requests.js';
import type { ViewStatus } from '../views/status.js';
import type { ViewStore } from '../views/view.js';
import type { ChannelView, ViewOptions } from '../views/viewed-channel.js';
import { type ProviderOptions, ViewedChannels } from '../views/viewed-channels.js';
import { type ChosenChannelsView, choiceView, connectionView } from '../views/viewed-client.js';
import { type MessagesOptions, receiverOf, ViewedMessages } from '../views/viewed-messages.js';
import type { PatternStateView } from '../views/viewed-pattern-state.js';
import { presenceJson, type SharedPresence, ViewedPresence } from '../views/viewed-presence.js';
import type { StateView } from '../views/viewed-state.js';
import type { StreamView, TextChannel } from '../views/viewed-stream.js';
import type { ListedData, ReceivedData, ReceivedFrom, SentData } from '../wire/channel-types.js';

const Context = React.createContext<ViewedChannels | undefined>(undefined);

/** An effect that lasts until the unmount. `<Activity>` ends ordinary effects earlier, when it hides a component. */
const useUntilUnmount = Reflect.has(React, 'Activity') ? React.useInsertionEffect : React.useEffect;

/** The props of `HalodProvider`. They include the options of `connect`, of which later changes are ignored. */
export interface HalodProviderProps extends ProviderOptions {
  /** The components that use the hooks. */
  readonly children?: React.ReactNode;
}

/**
 * Gives the hooks below it a client, which connects when a component first needs it. Components that use the same
 * channel share one subscription. To get a new client at each login, give the provider the user's id as its `key`.
 * @example
 * ```tsx
 * import { HalodProvider } from 'halod/react';
 * import type { ReactNode } from 'react';
 *
 * export function Layout({ children }: { children: ReactNode }) {
 *   return <HalodProvider url="/halod">{children}</HalodProvider>;
 * }
 * ```
 */
export function HalodProvider({ client, url = '/halod', children, ...options }: HalodProviderProps): React.ReactNode {
  if (!React.useSyncExternalStore) throw new Error('halod/react needs React 18 or later');
  // biome-ignore lint/correctness/useExhaustiveDependencies: later changes of the options are ignored on purpose
  const channels = React.useMemo(() => new ViewedChannels({ client, url, ...options }), [client, String(url)]);
  useUntilUnmount(() => channels.mount(), [channels]);
  React.useEffect(() => channels.retain(), [channels]);
  return React.createElement(Context.Provider, { value: channels }, children);
}

/**
 * Returns the provider's client, for event handlers and effects.
 * @example
 * ```tsx
 * import { useClient } from 'halod/react';
 *
 * export function Wave() {
 *   const client = useClient();
 *   return <button onClick={() => client.publish('room:1', { text: 'Hello' })}>Wave</button>;
 * }
 * ```
 */
export function useClient(): Client<ReceivedData<`@${string}`>> {
  return useChannels().forComponents as Client<ReceivedData<`@${string}`>>;
}

// The last overload of a hook does not take null, because programs use `Parameters<typeof useChannel>[0]` as the name of a channel.

/**
 * Returns the messages of a channel as they arrive, with functions to publish and to load older messages. Messages that
 * arrive within 16 ms cause one render.
 *
 * Like every hook, it takes `null` for a channel that is not known yet, and then reads nothing. If the client already
 * reads `clientChannels` channels, the hook waits until one is free.
 * @example
 * ```tsx
 * import { useChannel } from 'halod/react';
 *
 * export function Room() {
 *   const { messages } = useChannel<{ text: string }>('room:1', { last: 50 });
 *   return messages.map((message) => <p key={message.id}>{message.data.text}</p>);
 * }
 * ```
 */
export function useChannel<T = unknown, C extends string = string>(
  channel: C | null,
  options?: ViewOptions,
): ChannelView<ListedData<C, T>, SentData<C, 'input', T>>;
export function useChannel<T = unknown>(channel: string, options?: ViewOptions): ChannelView<T>;
export function useChannel(channel: string | null, options: ViewOptions = {}): ChannelView {
  return useView((channels) => channelView(channels, channel, options), [channel, options.last, options.after]);
}

/**
 * Returns the text of a streamed answer from its start, with its status and a function to stop it. The server writes
 * the answer with `writable`.
 * @example
 * ```tsx
 * import { useStream } from 'halod/react';
 *
 * export function Answer({ id }: { id: string }) {
 *   const { text, status, stop } = useStream(`answer:${id}`);
 *   return <p>{text} {status === 'streaming' && <button onClick={stop}>Stop</button>}</p>;
 * }
 * ```
 */
export function useStream<C extends string>(channel: TextChannel<C> | null): StreamView {
  return useView((channels) => streamView(channels, channel), channel);
}

/**
 * Returns the newest value of each key of a channel, with functions to set and remove keys. `V` is the type of the
 * values.
 * @example
 * ```tsx
 * import { useChannelState } from 'halod/react';
 *
 * export function Light() {
 *   const { state, set } = useChannelState<boolean>('kitchen');
 *   const isOn = state.get('light');
 *   return <button onClick={() => set('light', !isOn)}>{isOn ? 'On' : 'Off'}</button>;
 * }
 * ```
 */
export function useChannelState<V = unknown, C extends string = string>(
  channel: C | null,
): StateView<ReceivedData<C, V>, SentData<C, 'input', V>>;
/** Returns the newest value of each key of all channels that match a pattern. */
export function useChannelState<V = unknown, const P extends ChannelPattern = ChannelPattern>(
  pattern: P | null,
): PatternStateView<ReceivedFrom<P, V>>;
export function useChannelState<V = unknown>(channel: string): StateView<V>;
export function useChannelState(channel: string | ChannelPattern | null): ViewStatus {
  return useView((channels) => stateView(channels, channel), channel);
}

/**
 * Calls `onMessage` for each new message of a channel or a pattern. That includes messages with a key or with
 * `keep: false`, which `useChannel` leaves out.
 *
 * To keep a store of your own current, load its data in `onReset`.
 * @example
 * ```tsx
 * import { useMessages } from 'halod/react';
 * import { useState } from 'react';
 *
 * export function LatestOrder() {
 *   const [channel, setChannel] = useState('');
 *   useMessages({ match: 'order:*' }, (message) => setChannel(message.channel));
 *   return <p>{channel}</p>;
 * }
 * ```
 */
export function useMessages<T = unknown, const C extends string | ChannelPattern = string | ChannelPattern>(
  channel: C | null,
  onMessage: (message: Message<ReceivedFrom<C extends string ? { channels: C[] } : C, T>>) => void,
  options?: MessagesOptions,
): ViewStatus;
export function useMessages<T = unknown, const C extends string | ChannelPattern = string | ChannelPattern>(
  channel: C,
  onMessage: (message: Message<ReceivedFrom<C extends string ? { channels: C[] } : C, T>>) => void,
  options?: MessagesOptions,
): ViewStatus;
export function useMessages(
  channel: string | ChannelPattern | null,
  onMessage: (message: Message) => void,
  { onReset }: MessagesOptions = {},
): ViewStatus {
  const latest = useLatest({ onMessage, onReset });
  const start = () =>
    receiverOf((message) => latest.current.onMessage(message), {
      onReset: onReset && (() => latest.current.onReset?.()),
    });
  return useView((channels) => new ViewedMessages(channels.client, channel, start), [channel, !onReset]);
}

/**
 * Keeps a query of TanStack Query equal to your database, from the messages that announce its changes. A reconnect
 * causes no fetch, unless messages were missed.
 * @example
 * ```tsx
 * import { useQuery, useQueryClient } from '@tanstack/react-query';
 * import { useLiveUpdates } from 'halod/react';
 *
 * export function OpenIssues() {
 *   const queryKey = ['open issues'];
 *   const { data } = useQuery({ queryKey, queryFn: async () => (await fetch('/api/issues/count')).text() });
 *   useLiveUpdates('project:1', { queryClient: useQueryClient(), queryKey });
 *   return <p>{data}</p>;
 * }
 * ```
 */
export function useLiveUpdates<
  T = unknown,
  const C extends string | ChannelPattern = string | ChannelPattern,
  Key extends readonly unknown[] = readonly unknown[],
>(
  channel: C | null,
  options: LiveUpdatesOptions<Key, ReceivedFrom<C extends string ? { channels: C[] } : C, T>>,
): ViewStatus;
export function useLiveUpdates(channel: string | ChannelPattern | null, options: LiveUpdatesOptions): ViewStatus {
  const latest = useLatest(options);
  const start = () => new LiveQuery({ ...options, apply: (data, message) => latest.current.apply?.(data, message) });
  const request = [channel, queryHashOf(options)];
  return useView((channels) => new ViewedMessages(channels.client, channel, start), request, options.queryClient);
}

/**
 * Returns the channel's members. `state` is what others see of this user. The hook sends it after each render that
 * changes it, and removes its fields when the component unmounts or changes its channel.
 *
 * Several hooks on one channel share the user's state. If two set the same field, the later one wins.
 * @example
 * ```tsx
 * import { usePresence } from 'halod/react';
 *
 * export function Online({ typing }: { typing: boolean }) {
 *   const { members } = usePresence('room:1', { typing });
 *   return members.map(({ user, states }) => <p key={user}>{user} {states.some((tab) => tab.typing) && 'is typing'}</p>);
 * }
 * ```
 */
export function usePresence<S extends PresenceState | object = PresenceState>(
  channel: string | null,
  state?: S,
): SharedPresence<S>;
export function usePresence<S extends PresenceState | object = PresenceState>(
  channel: string,
  state?: S,
): SharedPresence<S>;
export function usePresence<S>(channel: string | null, state?: S): SharedPresence<S> {
  const channels = useChannels();
  const viewed = React.useMemo(() => new ViewedPresence(channels.client, channel), [channels, channel]);
  const present = React.useSyncExternalStore(viewed.listen, viewed.snapshot, viewed.initial);
  const json = presenceJson(state);
  React.useEffect(() => viewed.show(json), [viewed, json]);
  return present as SharedPresence<S>;
}

/**
 * Returns the channels that the server's `subscriptions` hook has chosen for this user.
 * @example
 * ```tsx
 * import { useChosenChannels } from 'halod/react';
 *
 * export function Rooms() {
 *   const { channels } = useChosenChannels();
 *   return channels?.map((channel) => <p key={channel}>{channel}</p>);
 * }
 * ```
 */
export function useChosenChannels(): ChosenChannelsView {
  return useView((channels) => choiceView(channels.client), null);
}

/**
 * Returns the state of the client's connection, for example for a banner. The status is `closed` once the client has
 * given up, as after a logout.
 * @example
 * ```tsx
 * import { useConnection } from 'halod/react';
 *
 * export function Banner() {
 *   return useConnection().status === 'connecting' && <p role="status">Connecting…</p>;
 * }
 * ```
 */
export function useConnection(): ViewStatus {
  return useView((channels) => connectionView(channels.client), null);
}

/** For callbacks, which are new in each render, and must not start a new subscription. */
function useLatest<T>(value: T): { readonly current: T } {
  const latest = React.useRef(value);
  React.useEffect(() => {
    latest.current = value;
  });
  return latest;
}

/** The component keeps its view, because the provider forgets it while `<Activity>` hides the component. */
function useView<Shown>(find: (channels: ViewedChannels) => ViewStore<Shown>, request: unknown, owner?: object): Shown {
  const channels = useChannels();
  // biome-ignore lint/correctness/useExhaustiveDependencies: both arguments are new objects in each render
  const { listen, snapshot, initial } = React.useMemo(() => find(channels), [channels, JSON.stringify(request), owner]);
  return React.useSyncExternalStore(listen, snapshot, initial);
}

function useChannels(): ViewedChannels {
  const channels = React.useContext(Context);
  if (channels === undefined) throw new Error('this component must be inside <HalodProvider>');
  return channels;
}

export type { LiveUpdatesOptions } from '../views/queries/live-query.js';
export type { ViewStatus } from '../views/status.js';
export type { ChannelView, ShownMessage, ViewOptions } from '../views/viewed-channel.js';
export type { ChosenChannelsView } from '../views/viewed-client.js';
export type { MessagesOptions } from '../views/viewed-messages.js';
export type { PatternStateView } from '../views/viewed-pattern-state.js';
export type { SharedPresence } from '../views/viewed-presence.js';
export type { StateView } from '../views/viewed-state.js';
export type { StreamView } from '../views/viewed-stream.js';
