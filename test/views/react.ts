/** Renders a `PageContent` with React, in StrictMode. */
import React, { Fragment, createElement as h, type ReactNode, StrictMode } from 'react';
import { flushSync } from 'react-dom';
import { hydrateRoot } from 'react-dom/client';
import { renderToString } from 'react-dom/server';
import * as hooks from '../../lib/react/index.js';
import type { AnyHook, HookCall, PageContent, UiLibrary } from './library.js';

function Call({ hook, channel, second, text }: HookCall): ReactNode {
  return h('p', null, text((Reflect.get(hooks, hook) as AnyHook)(channel, second)));
}

function pageOf({ login, options, calls, isHidden }: PageContent): ReactNode {
  const children = calls.map((call, i) => h(Call, { key: call.hook + i, ...call }));
  const provider = h(hooks.HalodProvider, { key: login, ...options }, children);
  const mode = isHidden ? 'hidden' : 'visible';
  return h(
    StrictMode,
    null,
    React.Activity ? h(React.Activity, { mode } as never, provider) : h(Fragment, null, provider),
  );
}

export const library: UiLibrary = {
  name: 'React',
  canHide: !!React.Activity,
  renderOnServer: async (content) => renderToString(pageOf(content)),
  hydrate(target, content) {
    const root = hydrateRoot(target, pageOf(content), { onRecoverableError: (error) => console.error(error) });
    return { update: async (next) => flushSync(() => root.render(pageOf(next))), unmount: () => root.unmount() };
  },
};
