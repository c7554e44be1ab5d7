/** `halod/vue`: composables for channels. They take values, refs or getters, and return refs. */
import type { ComputedRef, DefineComponent, InjectionKey, MaybeRefOrGetter } from 'vue';
// as a whole, because a missing name would fail before this module can say that Vue is too old
import * as Vue from 'vue';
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

if (!Vue.toValue) throw new Error('halod/vue needs Vue 3.3 or later');

/** The result of a composable, which you can destructure. Each field is a read-only ref, except for the functions. */
export type ViewRefs<T> = {
  readonly [K in keyof Required<T>]: T[K] extends (...values: never[]) => unknown ? T[K] : ComputedRef<T[K]>;
};

const CHANNELS: InjectionKey<ViewedChannels> = Symbol('halod');

const PROPS: Record<keyof ProviderOptions, object | null> = {
  client: null,
  url: null,
  user: null,
  token: null,
  getToken: null,
  apiKey: null,
  headers: null,
  after: null,
  state: null,
  outbox: null,
  transports: null,
  clientChannels: null,
  publishDeadlineMs: null,
  backoffBaseMs: null,
  backoffCapMs: null,
  relay: { type: Boolean, default: undefined },
};

/** Provides one client for as long as it is mounted. */
const HalodClient: Vue.Component = {
  props: PROPS,
  setup(props: ProviderOptions, { slots }: Vue.SetupContext) {
    const channels = new ViewedChannels(props);
    Vue.provide(CHANNELS, channels);
    Vue.onBeforeMount(() => Vue.onUnmounted(channels.mount()));
    return () => slots['default']?.();
  },
};

/**
 * Gives the components inside it a client, which connects when one of them first needs it. To get a new client at each
 * login, write `<HalodProvider :key="user?.id">`. A change of `key`, `client` or `url` mounts those components again.
 */
export const HalodProvider = {
  name: 'HalodProvider',
  inheritAttrs: false,
  props: PROPS,
  setup(props: ProviderOptions, { slots }: Vue.SetupContext) {
    const key = Vue.ref(0);
    Vue.watch([() => props.client, () => String(props.url)], () => key.value++);
    return () => Vue.h(HalodClient, { ...props, key: key.value }, slots);
  },
} as unknown as DefineComponent<ProviderOptions>;

/** Returns the provider's client. Call its methods in event handlers or after mounting, so that a server does not connect. */
export function useClient(): Client<ReceivedData<`@${string}`>> {
  return useChannels().forComponents as Client<ReceivedData<`@${string}`>>;
}

/**
 * Returns the messages of a channel as they arrive, with functions to publish and to load older messages.
 * Like every hook, it follows its arguments, and reads nothing while the channel is `null` or `undefined`.
 * @example
 * ```ts
 * import { useChannel } from 'halod/vue';
 *
 * const { messages, publish } = useChannel<{ text: string }>('room:1', { last: 50 });
 * ```
 */
export function useChannel<T = unknown, C extends string = string>(
  channel: MaybeRefOrGetter<C | null | undefined>,
  options?: MaybeRefOrGetter<ViewOptions>,
): ViewRefs<ChannelView<ListedData<C, T>, SentData<C, 'input', T>>>;
export function useChannel(
  channel: MaybeRefOrGetter<string | null | undefined>,
  options?: MaybeRefOrGetter<ViewOptions>,
): ViewRefs<ChannelView> {
  return refsOf(reactiveChannel(useComponent(), getterOf(channel), getterOf(options)));
}

/**
 * Returns the text of a streamed answer from its start, with its status and a function to stop it.
 * @example
 * ```ts
 * import { useStream } from 'halod/vue';
 *
 * const { text, status, stop } = useStream('answer:42');
 * ```
 */
export function useStream<C extends string>(
  // the compiler cannot infer `C` from a getter of the second type alone
  channel: MaybeRefOrGetter<C | null | undefined> & MaybeRefOrGetter<TextChannel<C> | null | undefined>,
): ViewRefs<StreamView> {
  return refsOf(reactiveStream(useComponent(), getterOf(channel)));
}

/**
 * Returns the newest value of each key of a channel, with functions to set and remove keys.
 * @example
 * ```ts
 * import { useChannelState } from 'halod/vue';
 *
 * const { state, set } = useChannelState<boolean>('kitchen');
 * ```
 */
export function useChannelState<V = unknown, C extends string = string>(
  channel: MaybeRefOrGetter<C | null | undefined>,
): ViewRefs<StateView<ReceivedData<C, V>, SentData<C, 'input', V>>>;
/** Returns the newest value of each key of all channels that match a pattern. */
export function useChannelState<V = unknown, const P extends ChannelPattern = ChannelPattern>(
  pattern: MaybeRefOrGetter<P | null | undefined>,
): ViewRefs<PatternStateView<ReceivedFrom<P, V>>>;
export function useChannelState(
  channel: MaybeRefOrGetter<string | ChannelPattern | null | undefined>,
): ViewRefs<ViewStatus> {
  return refsOf(reactiveState(useComponent(), getterOf(channel)));
}

/**
 * Calls `onMessage` for each new message of a channel or a pattern, including those with a key or with `keep: false`.
 *
 * To keep a store of your own current, load its data in `onReset`.
 * @example
 * ```ts
 * import { useMessages } from 'halod/vue';
 *
 * useMessages({ match: 'order:*' }, (message) => console.log(message.channel));
 * ```
 */
export function useMessages<T = unknown, const C extends string | ChannelPattern = string | ChannelPattern>(
  channel: MaybeRefOrGetter<C | null | undefined>,
  onMessage: (message: Message<ReceivedFrom<C extends string ? { channels: C[] } : C, T>>) => void,
  options: MessagesOptions = {},
): ViewRefs<ViewStatus> {
  return refsOf(reactiveMessages(useComponent(), getterOf(channel), onMessage as (message: Message) => void, options));
}

/**
 * Keeps a query of TanStack Query equal to your database, from the messages that announce its changes. A reconnect
 * causes no fetch, unless messages were missed.
 * @example
 * ```ts
 * import { useQueryClient } from '@tanstack/vue-query';
 * import { useLiveUpdates } from 'halod/vue';
 *
 * useLiveUpdates('project:1', { queryClient: useQueryClient(), queryKey: ['open issues'] });
 * ```
 */
export function useLiveUpdates<
  T = unknown,
  const C extends string | ChannelPattern = string | ChannelPattern,
  Key extends readonly unknown[] = readonly unknown[],
>(
  channel: MaybeRefOrGetter<C | null | undefined>,
  options: MaybeRefOrGetter<
    Omit<LiveUpdatesOptions<Key, ReceivedFrom<C extends string ? { channels: C[] } : C, T>>, 'queryKey'> & {
      readonly queryKey: MaybeRefOrGetter<Key>;
    }
  >,
): ViewRefs<ViewStatus>;
export function useLiveUpdates(
  channel: MaybeRefOrGetter<string | ChannelPattern | null | undefined>,
  options: MaybeRefOrGetter<WithKeyRef>,
): ViewRefs<ViewStatus> {
  return refsOf(
    reactiveLiveUpdates(
      useComponent(),
      getterOf(channel),
      getterOf(() => withPlainKey(Vue.toValue(options))),
    ),
  );
}

/**
 * Returns the channel's members. `state` is what others see of this user. The hook sends it whenever it changes, and
 * removes its fields when the component unmounts or changes its channel.
 * @example
 * ```ts
 * import { usePresence } from 'halod/vue';
 *
 * const { members } = usePresence('room:1', { status: 'busy' });
 * ```
 */
export function usePresence<S extends PresenceState | object = PresenceState>(
  channel: MaybeRefOrGetter<string | null | undefined>,
  state?: MaybeRefOrGetter<S>,
): ViewRefs<SharedPresence<S>> {
  return refsOf(reactivePresence<S>(useComponent(), getterOf(channel), getterOf(state)));
}

/**
 * Returns the channels that the server's `subscriptions` hook has chosen for this user.
 * @example
 * ```ts
 * import { useChosenChannels } from 'halod/vue';
 *
 * const { channels } = useChosenChannels();
 * ```
 */
export function useChosenChannels(): ViewRefs<ChosenChannelsView> {
  return refsOf(reactiveChoice(useComponent()));
}

/**
 * Returns the state of the client's connection, for example for a banner. The status is `closed` once the client has
 * given up, as after a logout.
 * @example
 * ```ts
 * import { useConnection } from 'halod/vue';
 *
 * const connection = useConnection();
 * ```
 */
export function useConnection(): ViewRefs<ViewStatus> {
  return refsOf(reactiveConnection(useComponent()));
}

function useChannels(): ViewedChannels {
  const channels = Vue.inject(CHANNELS, undefined);
  if (channels === undefined) throw new Error('call this in the setup of a component inside <HalodProvider>');
  return channels;
}

function useComponent(): ReactiveComponent {
  const channels = useChannels();
  const isShown = Vue.ref(false);
  // a component can also mount inside a page that is hidden
  const ancestors = selfAndAncestors();
  Vue.onMounted(() => (isShown.value = !ancestors.some((each) => each.isDeactivated)));
  Vue.onActivated(() => (isShown.value = true));
  Vue.onDeactivated(() => (isShown.value = false));
  return {
    channels,
    signal() {
      const signal = Vue.shallowRef();
      return { track: () => signal.value, trigger: () => Vue.triggerRef(signal) };
    },
    whileShown(source, start) {
      Vue.watch(
        () => isShown.value && source(),
        (value, _, onCleanup) => {
          const stop = value !== false && start(value);
          if (stop) onCleanup(() => stop(!isShown.value));
        },
        // early versions of Vue 3.3 would otherwise read the arguments before `<KeepAlive>` has changed its page
        { flush: 'post' },
      );
    },
  };
}

/**
 * The argument keeps its value while `<KeepAlive>` shows another page. `onDeactivated` comes too late for that, because
 * the page that leaves first renders once more, with the next page's route.
 */
function getterOf<T>(argument: MaybeRefOrGetter<T>): () => T {
  const keptPages = selfAndAncestors().filter(
    (each) => each.parent?.type === (Vue.KeepAlive as unknown) && (each.isDeactivated || isCurrentPage(each)),
  );
  let held: [T] | undefined;
  return () => {
    // always read, so that Vue keeps tracking it
    const value = Vue.toValue(argument);
    if (!held || keptPages.every(isCurrentPage)) held = [value];
    return held[0];
  };
}

/** Whether the `<KeepAlive>` around this component shows it, or will once its `<Suspense>` has resolved. */
function isCurrentPage(page: Vue.ComponentInternalInstance): boolean {
  const { subTree } = page.parent!;
  return (subTree.suspense?.pendingBranch ?? subTree.suspense?.activeBranch ?? subTree).component === page;
}

type WithKeyRef = Omit<LiveUpdatesOptions, 'queryKey'> & { readonly queryKey: MaybeRefOrGetter<readonly unknown[]> };

/** TanStack Query for Vue allows refs and getters anywhere in a key. */
function withPlainKey(options: WithKeyRef): LiveUpdatesOptions {
  const unwrap = (part: unknown): unknown => {
    const value = Vue.toValue(part);
    if (Array.isArray(value)) return value.map(unwrap);
    if (!value || Object.getPrototypeOf(value) !== Object.prototype) return value;
    return Object.fromEntries(Object.entries(value).map(([name, member]) => [name, unwrap(member)]));
  };
  return { ...options, queryKey: unwrap(options.queryKey) as unknown[] };
}

function selfAndAncestors(): Vue.ComponentInternalInstance[] {
  const instances = [];
  for (let each = Vue.getCurrentInstance(); each; each = each.parent) instances.push(each);
  return instances;
}

function refsOf<T extends object>(view: T): ViewRefs<T> {
  const members = Object.entries(Object.getOwnPropertyDescriptors(view));
  return Object.fromEntries(
    members.map(([name, { get, value }]) => [name, get ? Vue.computed(get) : value]),
  ) as ViewRefs<T>;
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
