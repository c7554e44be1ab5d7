/** Describes a page in a way that each UI library can render, and gives the libraries a DOM. */
import { Window } from 'happy-dom';
import type { Client } from '../../lib/client/index.js';
import type {
  ChannelView,
  ChosenChannelsView,
  ProviderOptions,
  SharedPresence,
  StateView,
  StreamView,
} from '../../lib/svelte/index.js';

const window = new Window();
for (const name of 'window document navigator Node Element Text Comment SVGElement'.split(' '))
  Object.defineProperty(globalThis, name, { value: Reflect.get(window, name), configurable: true });

/** The fields of all hooks. */
export type HookResult = Omit<ChannelView & StateView & ChosenChannelsView, 'status'> &
  StreamView &
  SharedPresence<object> &
  Pick<Client, 'user' | 'on' | 'ready'>;

/** A component that calls one hook, and renders a paragraph. */
export interface HookCall {
  readonly hook:
    | 'useChannel'
    | 'useChannelState'
    | 'useStream'
    | 'usePresence'
    | 'useMessages'
    | 'useChosenChannels'
    | 'useConnection'
    | 'useClient';
  readonly channel?: unknown;
  readonly second?: unknown;
  readonly third?: unknown;
  text(result: HookResult): string;
  /** For `useChosenChannels`: the components that it renders for each channel. */
  each?(channel: string): readonly HookCall[];
}

export interface PageContent {
  /** The provider's key. */
  readonly login: string;
  readonly options: ProviderOptions;
  readonly calls: readonly HookCall[];
  /** Hides the components, but keeps their state. */
  readonly isHidden?: boolean;
}

export interface UiLibrary {
  readonly name: string;
  readonly canHide: boolean;
  renderOnServer(content: PageContent): Promise<string>;
  hydrate(target: Element, content: PageContent): { update(content: PageContent): Promise<void>; unmount(): void };
}

/** The components inside this one, each with its key. */
export function childrenOf({ each }: HookCall, result: HookResult): [string, HookCall][] {
  if (!each) return [];
  return (result.channels ?? []).flatMap(each).map((call) => [call.hook + call.channel, call]);
}

export type AnyHook = (channel: unknown, second: unknown, third: unknown) => HookResult;
