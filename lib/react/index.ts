/** `halod/react`: hooks for channels. Components that show the same channel share its subscription and its messages. */
'use client';

// imported by the package's name, so that the bundler chooses the entry for the platform
import { connect } from 'halod/client';
import {
  createContext,
  createElement,
  type ReactNode,
  useContext,
  useEffect,
  useMemo,
  useRef,
  useSyncExternalStore,
} from 'react';
import type {
  ChannelPattern,
  Client,
  ClientOptions,
  Message,
  Presence,
  PresenceState,
  Subscription,
} from '../client/index.js';
import type { ReceivedData, ReceivedFrom, SentData } from '../wire/channel-types.js';
import { subscribeWhenPossible, type ViewStatus } from './status.js';
import type { View, ViewSource } from './view.js';
import { type ChannelView, ViewedChannel, type ViewOptions } from './viewed-channel.js';
import { ViewedChannels } from './viewed-channels.js';
import { type PatternStateView, ViewedPatternState } from './viewed-pattern-state.js';
import { ViewedPresence } from './viewed-presence.js';
import { type StateView, ViewedState } from './viewed-state.js';
import { type StreamView, ViewedStream } from './viewed-stream.js';

const Context = createContext<ViewedChannels | undefined>(undefined);

export interface HalodProviderProps extends ClientOptions {
  /** The client that components use. The provider never closes it. */
  readonly client?: Client | undefined;
  /**
   * Instead of `client`: URLs of nodes. The default is `/halod` on the page's own site. The provider calls `connect` when a
   * component first needs the client, with the provider's other props as options.
   */
  readonly url?: string | readonly string[] | undefined;
  readonly children?: ReactNode;
}

export function HalodProvider({ client, url = '/halod', children, ...options }: HalodProviderProps): ReactNode {
  // biome-ignore lint/correctness/useExhaustiveDependencies: later changes of the options are ignored on purpose
  const channels = useMemo(() => new ViewedChannels(client ?? (() => connect(url, options))), [client, String(url)]);
  useEffect(() => channels.retain(), [channels]);
  return createElement(Context.Provider, { value: channels }, children);
}

/** The provider's client, for event handlers and effects. */
export function useClient(): Client<ReceivedData<`@${string}`>> {
  return useChannels().forComponents as Client<ReceivedData<`@${string}`>>;
}

// The last overload of a hook does not take null, because programs use `Parameters<typeof useChannel>[0]` as the name of a channel.

/** The messages of a channel as they arrive, with functions that publish and that load older messages. `null` means "not yet". */
export function useChannel<T = unknown, C extends string = string>(
  channel: C | null,
  options?: ViewOptions,
): ChannelView<ReceivedData<C, T>, SentData<C, 'input', T>>;
export function useChannel<T = unknown>(channel: string, options?: ViewOptions): ChannelView<T>;
export function useChannel(channel: string | null, options: ViewOptions = {}): ChannelView {
  const create = (source: ViewSource): ViewedChannel => new ViewedChannel(source, options);
  return useView(useChannels().view([channel, options.last, options.after], create));
}

/** The text of a channel that a `writable` writes, from its start, and a function that stops it. */
export function useStream<C extends string>(channel: TextChannel<C> | null): StreamView {
  return useView(useChannels().view([channel, 'stream'], (source) => new ViewedStream(source)));
}

/** For a channel with other data, the compiler shows this text in its error. */
type TextChannel<C extends string> =
  ReceivedData<C, string> extends string | Uint8Array ? C : 'a channel of strings or bytes';

/** The newest value of each key of a channel, with functions that set and remove keys. `V` is the type of the values. */
export function useChannelState<V = unknown, C extends string = string>(
  channel: C | null,
): StateView<ReceivedData<C, V>, SentData<C, 'input', V>>;
/** The newest value of each key of all channels that match. */
export function useChannelState<V = unknown, const P extends ChannelPattern = ChannelPattern>(
  pattern: P | null,
): PatternStateView<ReceivedFrom<P, V>>;
export function useChannelState<V = unknown>(channel: string): StateView<V>;
export function useChannelState(channel: string | ChannelPattern | null): ViewStatus {
  const isPattern = typeof channel === 'object' && channel !== null;
  const create = (source: ViewSource): View<ViewStatus> => new (isPattern ? ViewedPatternState : ViewedState)(source);
  // `isPattern` keeps a pattern and a channel with the same text from sharing a view
  return useView(useChannels().view([isPattern ? channel.match : channel, isPattern], create));
}

/** Calls `onMessage` for each message from now on, including those with `keep: false`, which are not stored. */
export function useMessages<T = unknown, const C extends string | ChannelPattern = string | ChannelPattern>(
  channel: C | null,
  onMessage: (message: Message<ReceivedFrom<C extends string ? { channels: C[] } : C, T>>) => void,
): void;
export function useMessages<T = unknown, const C extends string | ChannelPattern = string | ChannelPattern>(
  channel: C,
  onMessage: (message: Message<ReceivedFrom<C extends string ? { channels: C[] } : C, T>>) => void,
): void;
export function useMessages(channel: string | ChannelPattern | null, onMessage: (message: Message) => void): void {
  const channels = useChannels();
  const latest = useRef(onMessage);
  useEffect(() => {
    latest.current = onMessage;
  });
  // biome-ignore lint/correctness/useExhaustiveDependencies: a pattern is a new object in each render
  useEffect(() => {
    if (channel === null) return;
    let subscription: Subscription | undefined;
    const subscribe = (): void => {
      // both kinds of subscription have what is used here
      subscription = channels.client().subscribe(channel as string);
      subscription.on('message', (message) => latest.current(message));
    };
    const stopTrying = subscribeWhenPossible(subscribe, ({ reason }) => console.warn('halod: %s', reason));
    return () => {
      stopTrying();
      subscription?.close();
    };
  }, [channels, JSON.stringify(channel)]);
}

/** Who reads a channel, with `S` as the type of each member's `state`. */
export interface SharedPresence<S> extends Omit<Presence, 'members'>, Omit<ViewStatus, 'status'> {
  readonly members: readonly (Omit<Presence['members'][number], 'state'> & { readonly state?: S })[];
}

/**
 * Returns who reads the channel. `state` is what others see of this user, such as `{ typing: true }`. The hook sends it after
 * each render that changes it, and removes its fields when the component leaves the channel.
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
  const viewed = useMemo(() => new ViewedPresence(channels.client, channel), [channels, channel]);
  const present = useSyncExternalStore(viewed.listen, viewed.snapshot, viewed.snapshot);
  const json = JSON.stringify(state ?? {});
  useEffect(() => viewed.show(JSON.parse(json)), [viewed, json]);
  return present as SharedPresence<S>;
}

function useView<Shown>({ listen, snapshot, initial }: View<Shown>): Shown {
  return useSyncExternalStore(listen, snapshot, initial);
}

function useChannels(): ViewedChannels {
  const channels = useContext(Context);
  if (channels === undefined) throw new Error('this component must be inside <HalodProvider>');
  return channels;
}

export type { ChannelView, ShownMessage, ViewOptions } from './viewed-channel.js';
export type { PatternStateView } from './viewed-pattern-state.js';
export type { StateView } from './viewed-state.js';
export type { StreamView } from './viewed-stream.js';
