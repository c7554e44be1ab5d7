/** The hooks for libraries such as Vue and Svelte, which run a component's code once, and track what it reads. */
import type { ChannelPattern, Message, PublishOptions } from '../client/index.js';
import { LiveQuery, type LiveUpdatesOptions, queryHashOf } from './queries/live-query.js';
import { channelView, stateView, streamView } from './requests.js';
import type { ViewStatus } from './status.js';
import type { ViewStore } from './view.js';
import type { ChannelView, ViewOptions } from './viewed-channel.js';
import type { ViewedChannels } from './viewed-channels.js';
import { type ChosenChannelsView, choiceView, connectionView } from './viewed-client.js';
import { type MessagesOptions, receiverOf, ViewedMessages } from './viewed-messages.js';
import { presenceJson, type SharedPresence, ViewedPresence } from './viewed-presence.js';
import type { StateView } from './viewed-state.js';
import type { StreamView } from './viewed-stream.js';

/** What a hook needs of its component and its library. */
export interface ReactiveComponent {
  readonly channels: ViewedChannels;
  /** Code that has called `track` runs again after `trigger`. */
  signal(): { track(): unknown; trigger(): void };
  /**
   * Calls `start` when the component is shown, which never happens on a server, and whenever `source` returns another value.
   * Calls its result before the next start, and when the component is hidden or unmounted.
   */
  whileShown<T extends object | string>(source: () => T, start: (value: T) => Stop | undefined): void;
}

/** `isHidden`: the component may be shown again, and its arguments keep their values until then. */
type Stop = (isHidden?: boolean) => void;

type Argument<T> = () => T | null | undefined;

const STATUS = ['status', 'reason', 'error'] as const;

export function reactiveChannel(
  component: ReactiveComponent,
  channel: Argument<string>,
  options: Argument<ViewOptions>,
): ChannelView {
  const view = memo(
    () => [channel() ?? null, { ...options() }] as const,
    (request) => channelView(component.channels, ...request),
  );
  const result = follow(component, view, ['messages', 'gap', 'status', 'reason', 'error'], ['publish', 'loadOlder']);
  const { publish } = result;
  return Object.assign(result, { publish: (data: unknown, how?: PublishOptions) => publish(copyOf(data), how) });
}

/** A form's reactive object is often cleared right after its publish, which must not change the pending message. */
function copyOf(data: unknown, parents: readonly unknown[] = []): unknown {
  // the client refuses a cycle
  if (!data || parents.includes(data)) return data;
  const copyMember = (member: unknown): unknown => copyOf(member, [...parents, data]);
  if (Array.isArray(data)) return data.map(copyMember);
  if (Object.getPrototypeOf(data) !== Object.prototype) return data;
  return Object.fromEntries(Object.entries(data).map(([name, member]) => [name, copyMember(member)]));
}

export function reactiveStream(component: ReactiveComponent, channel: Argument<string>): StreamView {
  const view = memo(channel, (name) => streamView(component.channels, name ?? null));
  return follow(component, view, ['text', 'gap', 'status', 'reason', 'error'], ['stop']);
}

export function reactiveState(component: ReactiveComponent, channel: Argument<string | ChannelPattern>): ViewStatus {
  // the view of a pattern has no actions, but its public type does not offer them either
  const view = memo(channel, (name) => stateView(component.channels, name ?? null) as ViewStore<StateView>);
  return follow(component, view, ['state', 'status', 'reason', 'error'], ['set', 'remove']);
}

export function reactivePresence<S>(
  component: ReactiveComponent,
  channel: Argument<string>,
  state: Argument<S>,
): SharedPresence<S> {
  const view = memo(channel, (name) => new ViewedPresence(component.channels.client, name ?? null));
  const result = follow(component, view, ['users', 'count', 'members', 'anonymous', 'reason', 'error'], []);
  component.whileShown(
    () => JSON.stringify([channel(), presenceJson(state())]),
    () => void view().show(presenceJson(state())),
  );
  return result as SharedPresence<S>;
}

export function reactiveChoice(component: ReactiveComponent): ChosenChannelsView {
  const view = choiceView(component.channels.client);
  return follow(component, () => view, ['channels', 'status', 'reason', 'error'], []);
}

export function reactiveConnection(component: ReactiveComponent): ViewStatus {
  const view = connectionView(component.channels.client);
  return follow(component, () => view, STATUS, []);
}

export function reactiveMessages(
  component: ReactiveComponent,
  channel: Argument<string | ChannelPattern>,
  onMessage: (message: Message) => void,
  options: MessagesOptions,
): ViewStatus {
  const receiver = receiverOf(onMessage, options);
  const view = memo(channel, (name) => new ViewedMessages(component.channels.client, name ?? null, () => receiver));
  return follow(component, view, STATUS, []);
}

export function reactiveLiveUpdates(
  component: ReactiveComponent,
  channel: Argument<string | ChannelPattern>,
  options: () => LiveUpdatesOptions,
): ViewStatus {
  const apply: LiveUpdatesOptions['apply'] = (data, message) => options().apply?.(data, message);
  const view = memo(
    () => [channel() ?? null, queryHashOf(options())] as const,
    ([name]) => new ViewedMessages(component.channels.client, name, () => new LiveQuery({ ...options(), apply })),
  );
  // now, so that the query's first fetch is recorded
  view();
  return follow(component, view, STATUS, []);
}

/** Returns the same view as long as the request has the same JSON. */
function memo<Request, V>(read: () => Request, create: (request: Request) => V): () => V {
  let last: { readonly json: string; readonly view: V } | undefined;
  return () => {
    const request = read();
    const json = JSON.stringify([request]);
    if (last?.json !== json) last = { json, view: create(request) };
    return last.view;
  };
}

/**
 * Returns an object with a reactive getter for each field, and a function for each action. Both read the hook's arguments
 * themselves, so they never use a channel that the component has just left.
 */
function follow<Shown, Name extends keyof Shown>(
  component: ReactiveComponent,
  view: () => ViewStore<Shown>,
  fields: readonly Name[],
  actions: readonly Name[],
): Pick<Shown, Name> {
  const signals = fields.map((field) => [field, component.signal()] as const);
  // the first render must match the server's, even if another component has loaded the channel
  let read = (): Shown => view().initial();
  component.whileShown(view, (store) => {
    read = () => view().snapshot();
    let shown: Shown | undefined;
    const onChange = (): void => {
      const before = shown;
      shown = store.snapshot();
      for (const [field, signal] of signals) if (!before || before[field] !== shown[field]) signal.trigger();
    };
    const stop = store.listen(onChange);
    onChange();
    return (isHidden) => {
      // for a late call, because the arguments may by then describe the next page
      if (!isHidden) read = store.snapshot;
      stop();
    };
  });
  const result = {} as Record<Name, unknown>;
  for (const [field, signal] of signals) {
    const get = (): unknown => {
      signal.track();
      return read()[field];
    };
    Object.defineProperty(result, field, { get, enumerable: true });
  }
  for (const action of actions)
    result[action] = (...values: unknown[]) => (read()[action] as (...values: unknown[]) => unknown)(...values);
  return result as Pick<Shown, Name>;
}
