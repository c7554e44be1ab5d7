/** `halod/svelte`: hooks for channels. They take values or getters, and return objects with reactive fields. */
// as a whole, because a missing name would fail before this module can say that Svelte is too old
import * as svelte from 'svelte';
import * as stores from 'svelte/store';
import type { ChannelPattern, Client, Message, PresenceState } from '../client/index.js';
import type { LiveUpdatesOptions } from '../views/queries/live-query.js';
import {
  type ReactiveComponent,
  reactiveChannel,
  reactiveChoice,
  reactiveConnection,
  reactiveLiveUpdates,
  reactiveMessages,
  reactivePresence,
  reactiveState,
  reactiveStream,
} from '../views/reactive.js';
import type { ViewStatus } from '../views/status.js';
import type { ChannelView, ViewOptions } from '../views/viewed-channel.js';
import { type ProviderOptions, ViewedChannels } from '../views/viewed-channels.js';
import type { ChosenChannelsView } from '../views/viewed-client.js';
import type { MessagesOptions } from '../views/viewed-messages.js';
import type { PatternStateView } from '../views/viewed-pattern-state.js';
import type { SharedPresence } from '../views/viewed-presence.js';
import type { StateView } from '../views/viewed-state.js';
import type { StreamView, TextChannel } from '../views/viewed-stream.js';
import type { ListedData, ReceivedData, ReceivedFrom, SentData } from '../wire/channel-types.js';

if (!stores.toStore) throw new Error('halod/svelte needs Svelte 5 or later');

/** An argument of a hook. Pass a function, such as `() => room`, if the value can change. */
export type MaybeGetter<T> = T | (() => T);

const CHANNELS = Symbol('halod');

/**
 * Gives this component and those inside it a client, which connects when one of them first needs it. To get a new
 * client at each login, put the component inside `{#key user?.id}`.
 * @example
 * ```ts
 * import { provideHalod } from 'halod/svelte';
 *
 * provideHalod({ url: '/halod' });
 * ```
 */
export function provideHalod(options: ProviderOptions = {}): void {
  const channels = svelte.setContext(CHANNELS, new ViewedChannels(options));
  svelte.onMount(() => channels.mount());
}

/** Returns the provider's client. Call its methods in event handlers or after mounting, so that a server does not connect. */
export function useClient(): Client<ReceivedData<`@${string}`>> {
  return useChannels().forComponents as Client<ReceivedData<`@${string}`>>;
}

/**
 * Returns the messages of a channel as they arrive, with functions to publish and to load older messages.
 * Like every hook, it follows its arguments, and reads nothing while the channel is `null` or `undefined`.
 * @example
 * ```ts
 * import { useChannel } from 'halod/svelte';
 *
 * const room = useChannel<{ text: string }>('room:1', { last: 50 });
 * ```
 */
export function useChannel<T = unknown, C extends string = string>(
  channel: MaybeGetter<C | null | undefined>,
  options?: MaybeGetter<ViewOptions>,
): ChannelView<ListedData<C, T>, SentData<C, 'input', T>>;
export function useChannel(
  channel: MaybeGetter<string | null | undefined>,
  options?: MaybeGetter<ViewOptions>,
): ChannelView {
  return reactiveChannel(useComponent(), getterOf(channel), getterOf(options));
}

/**
 * Returns the text of a streamed answer from its start, with its status and a function to stop it.
 * @example
 * ```ts
 * import { useStream } from 'halod/svelte';
 *
 * const answer = useStream('answer:42');
 * ```
 */
export function useStream<C extends string>(
  // the compiler cannot infer `C` from a getter of the second type alone
  channel: MaybeGetter<C | null | undefined> & MaybeGetter<TextChannel<C> | null | undefined>,
): StreamView {
  return reactiveStream(useComponent(), getterOf(channel));
}

/**
 * Returns the newest value of each key of a channel, with functions to set and remove keys.
 * @example
 * ```ts
 * import { useChannelState } from 'halod/svelte';
 *
 * const kitchen = useChannelState<boolean>('kitchen');
 * ```
 */
export function useChannelState<V = unknown, C extends string = string>(
  channel: MaybeGetter<C | null | undefined>,
): StateView<ReceivedData<C, V>, SentData<C, 'input', V>>;
/** Returns the newest value of each key of all channels that match a pattern. */
export function useChannelState<V = unknown, const P extends ChannelPattern = ChannelPattern>(
  pattern: MaybeGetter<P | null | undefined>,
): PatternStateView<ReceivedFrom<P, V>>;
export function useChannelState(channel: MaybeGetter<string | ChannelPattern | null | undefined>): ViewStatus {
  return reactiveState(useComponent(), getterOf(channel));
}

/**
 * Calls `onMessage` for each new message of a channel or a pattern, including those with a key or with `keep: false`.
 *
 * To keep a store of your own current, load its data in `onReset`.
 * @example
 * ```ts
 * import { useMessages } from 'halod/svelte';
 *
 * useMessages({ match: 'order:*' }, (message) => console.log(message.channel));
 * ```
 */
export function useMessages<T = unknown, const C extends string | ChannelPattern = string | ChannelPattern>(
  channel: MaybeGetter<C | null | undefined>,
  onMessage: (message: Message<ReceivedFrom<C extends string ? { channels: C[] } : C, T>>) => void,
  options: MessagesOptions = {},
): ViewStatus {
  return reactiveMessages(useComponent(), getterOf(channel), onMessage as (message: Message) => void, options);
}

/**
 * Keeps a query of TanStack Query equal to your database, from the messages that announce its changes. A reconnect
 * causes no fetch, unless messages were missed.
 * @example
 * ```ts
 * import { useQueryClient } from '@tanstack/svelte-query';
 * import { useLiveUpdates } from 'halod/svelte';
 *
 * useLiveUpdates('project:1', { queryClient: useQueryClient(), queryKey: ['open issues'] });
 * ```
 */
export function useLiveUpdates<
  T = unknown,
  const C extends string | ChannelPattern = string | ChannelPattern,
  Key extends readonly unknown[] = readonly unknown[],
>(
  channel: MaybeGetter<C | null | undefined>,
  options: MaybeGetter<LiveUpdatesOptions<Key, ReceivedFrom<C extends string ? { channels: C[] } : C, T>>>,
): ViewStatus;
export function useLiveUpdates(
  channel: MaybeGetter<string | ChannelPattern | null | undefined>,
  options: MaybeGetter<LiveUpdatesOptions>,
): ViewStatus {
  return reactiveLiveUpdates(useComponent(), getterOf(channel), getterOf(options));
}

/**
 * Returns the channel's members. `state` is what others see of this user. The hook sends it whenever it changes, and
 * removes its fields when the component unmounts or changes its channel.
 * @example
 * ```ts
 * import { usePresence } from 'halod/svelte';
 *
 * const online = usePresence('room:1', { status: 'busy' });
 * ```
 */
export function usePresence<S extends PresenceState | object = PresenceState>(
  channel: MaybeGetter<string | null | undefined>,
  state?: MaybeGetter<S>,
): SharedPresence<S> {
  return reactivePresence<S>(useComponent(), getterOf(channel), getterOf(state));
}

/**
 * Returns the channels that the server's `subscriptions` hook has chosen for this user.
 * @example
 * ```ts
 * import { useChosenChannels } from 'halod/svelte';
 *
 * const chosen = useChosenChannels();
 * ```
 */
export function useChosenChannels(): ChosenChannelsView {
  return reactiveChoice(useComponent());
}

/**
 * Returns the state of the client's connection, for example for a banner. The status is `closed` once the client has
 * given up, as after a logout.
 * @example
 * ```ts
 * import { useConnection } from 'halod/svelte';
 *
 * const connection = useConnection();
 * ```
 */
export function useConnection(): ViewStatus {
  return reactiveConnection(useComponent());
}

function useChannels(): ViewedChannels {
  const channels = svelte.getContext<ViewedChannels | undefined>(CHANNELS);
  if (channels === undefined) throw new Error('call provideHalod() first, in this component or in one around it');
  return channels;
}

/** Uses stores instead of runes, so that this module needs no compiler. */
function useComponent(): ReactiveComponent {
  return {
    channels: useChannels(),
    signal() {
      const store = stores.writable({});
      const signal = stores.fromStore(store);
      return { track: () => signal.current, trigger: () => store.set({}) };
    },
    whileShown(source, start) {
      svelte.onMount(() => {
        let started: { readonly value: unknown; readonly stop: (() => void) | undefined } | undefined;
        const unsubscribe = stores.toStore(source).subscribe((value) =>
          svelte.untrack(() => {
            // a store reports an object even if it is the same one
            if (started?.value === value) return;
            started?.stop?.();
            started = { value, stop: start(value) };
          }),
        );
        return () => {
          unsubscribe();
          started?.stop?.();
        };
      });
    },
  };
}

function getterOf<T>(argument: MaybeGetter<T>): () => T {
  return typeof argument === 'function' ? (argument as () => T) : () => argument;
}

export type { LiveUpdatesOptions } from '../views/queries/live-query.js';
export type { ViewStatus } from '../views/status.js';
export type { ChannelView, ShownMessage, ViewOptions } from '../views/viewed-channel.js';
export type { ProviderOptions } from '../views/viewed-channels.js';
export type { ChosenChannelsView } from '../views/viewed-client.js';
export type { MessagesOptions } from '../views/viewed-messages.js';
export type { PatternStateView } from '../views/viewed-pattern-state.js';
export type { SharedPresence } from '../views/viewed-presence.js';
export type { StateView } from '../views/viewed-state.js';
export type { StreamView } from '../views/viewed-stream.js';
