/** Renders a `PageContent` with React, in StrictMode. */
import React, { Fragment, createElement as h, type ReactNode, StrictMode } from 'react';
import { flushSync } from 'react-dom';
import { hydrateRoot, type Root } from 'react-dom/client';
import { renderToString } from 'react-dom/server';
import * as hooks from '../../lib/react/index.js';
import { type AnyHook, childrenOf, type HookCall, type PageContent, type UiLibrary } from './library.js';

function Call(call: HookCall): ReactNode {
  const result = (Reflect.get(hooks, call.hook) as AnyHook)(call.channel, call.second, call.third);
  const children = childrenOf(call, result).map(([key, child]) => h(Call, { key, ...child }));
  return h(Fragment, null, h('p', null, call.text(result)), children);
}

function OnCommit({ run }: { run(): void }): ReactNode {
  React.useEffect(run, [run]);
  return null;
}

function pageOf({ login, options, calls, isHidden }: PageContent, onCommit = (): void => {}): ReactNode {
  const children = calls.map((call, i) => h(Call, { key: call.hook + i, ...call }));
  const provider = h(hooks.HalodProvider, { key: login, ...options }, children);
  const mode = isHidden ? 'hidden' : 'visible';
  // inside the `Activity`, which React hydrates later than its parent
  const content = h(Fragment, null, provider, h(OnCommit, { run: onCommit }));
  return h(StrictMode, null, React.Activity ? h(React.Activity, { mode } as never, content) : content);
}

export const library: UiLibrary = {
  name: 'React',
  canHide: !!React.Activity,
  renderOnServer: async (content) => renderToString(pageOf(content)),
  hydrate(target, content) {
    let root: Root;
    // React would discard a render that it has not committed, and no user can act on such a page
    const committed = new Promise<void>((resolve) => {
      root = hydrateRoot(target, pageOf(content, resolve), { onRecoverableError: (error) => console.error(error) });
    });
    return {
      update: (next) => committed.then(() => flushSync(() => root.render(pageOf(next)))),
      unmount: () => root.unmount(),
    };
  },
};
