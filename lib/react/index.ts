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
import type { ChannelPattern, Client, ClientOptions, Message, Presence, PresenceState } from '../client/index.js';
import type { View, ViewSource, ViewStatus } from './view.js';
import { type ChannelView, ViewedChannel, type ViewOptions } from './viewed-channel.js';
import { ViewedChannels } from './viewed-channels.js';
import { type PatternStateView, ViewedPatternState } from './viewed-pattern-state.js';
import { ViewedPresence } from './viewed-presence.js';
import { type StateView, ViewedState } from './viewed-state.js';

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

/** The messages of a channel as they arrive, with functions that publish and that load older messages. */
export function useChannel<T = unknown>(channel: string, options: ViewOptions = {}): ChannelView<T> {
  const create = (source: ViewSource): ViewedChannel => new ViewedChannel(source, options);
  return useView(useChannels().view([channel, options.last, options.after], create)) as ChannelView<T>;
}

/** The newest value of each key of all channels that match. */
export function useChannelState<V = unknown>(pattern: ChannelPattern): PatternStateView<V>;
/** The newest value of each key of a channel, with functions that set and remove keys. `V` is the type of the values. */
export function useChannelState<V = unknown>(channel: string): StateView<V>;
export function useChannelState(channel: string | ChannelPattern): ViewStatus {
  const isPattern = typeof channel === 'object';
  const create = (source: ViewSource): View<ViewStatus> => new (isPattern ? ViewedPatternState : ViewedState)(source);
  // `isPattern` keeps a pattern and a channel with the same text from sharing a view
  return useView(useChannels().view([isPattern ? channel.match : channel, isPattern], create));
}

/** Calls `onMessage` for each message from now on, including those with `keep: false`, which are not stored. */
export function useMessages<T = unknown>(
  channel: string | ChannelPattern,
  onMessage: (message: Message<T>) => void,
): void {
  const channels = useChannels();
  const latest = useRef(onMessage);
  useEffect(() => {
    latest.current = onMessage;
  });
  // biome-ignore lint/correctness/useExhaustiveDependencies: a pattern is a new object in each render
  useEffect(() => {
    // both kinds of subscription have what is used here
    const subscription = channels.client().subscribe<T>(channel as string);
    subscription.on('message', (message) => latest.current(message));
    return () => subscription.close();
  }, [channels, JSON.stringify(channel)]);
}

/** Who reads a channel, with `S` as the type of each member's `state`. */
export interface SharedPresence<S> extends Omit<Presence, 'members'> {
  readonly members: readonly (Omit<Presence['members'][number], 'state'> & { readonly state?: S })[];
}

/**
 * Returns who reads the channel. `state` is what others see of this user, such as `{ typing: true }`. The hook sends it after
 * each render that changes it, and removes its fields when the component leaves the channel.
 */
export function usePresence<S extends PresenceState | object = PresenceState>(
  channel: string,
  state?: S,
): SharedPresence<S> {
  const channels = useChannels();
  const viewed = useMemo(() => new ViewedPresence(channels.client, channel), [channels, channel]);
  const present = useSyncExternalStore(viewed.listen, viewed.snapshot, viewed.snapshot);
  const json = JSON.stringify(state ?? {});
  useEffect(() => viewed.show(JSON.parse(json)), [viewed, json]);
  return present as SharedPresence<S>;
}

function useView<Shown extends ViewStatus>({ listen, snapshot, initial }: View<Shown>): Shown {
  return useSyncExternalStore(listen, snapshot, () => initial);
}

function useChannels(): ViewedChannels {
  const channels = useContext(Context);
  if (channels === undefined) throw new Error('this component must be inside <HalodProvider>');
  return channels;
}

export type { ChannelView, ShownMessage, ViewOptions } from './viewed-channel.js';
export type { PatternStateView } from './viewed-pattern-state.js';
export type { StateView } from './viewed-state.js';
