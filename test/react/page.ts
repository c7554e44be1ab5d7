/** A page with React and a real node, for the tests of the hooks. */
import type { ExecutionContext } from 'ava';
import { Window } from 'happy-dom';
import React, { createElement, type ReactNode, StrictMode } from 'react';
import type { Root } from 'react-dom/client';
import { type Client, connect } from '../../lib/client/index.js';
import { type CreateNodeOptions, createNode, type Node } from '../../lib/index.js';
import { HalodProvider } from '../../lib/react/index.js';

const window = new Window();
// Node's own has no setter
Object.defineProperty(globalThis, 'navigator', { value: window.navigator, configurable: true });
Object.assign(globalThis, {
  window,
  document: window.document,
  IS_REACT_ACT_ENVIRONMENT: true,
});
// imported last, because it looks for a DOM when it is loaded
export const { createRoot } = await import('react-dom/client');
// React itself has `act` since version 18.3
export const act = React.act ?? (await import('react-dom/test-utils')).act;

export interface ShownRoom {
  readonly url: string;
  readonly node: Node;
  readonly client: Client;
  /** The page, rendered in StrictMode. */
  readonly page: Element;
  show(children: ReactNode): Promise<void>;
}

/** Shows these components. Their channel already has `count` messages, with the data 0, 1, 2 … */
export async function open(
  t: ExecutionContext,
  children: ReactNode,
  count = 0,
  options: CreateNodeOptions = {},
): Promise<ShownRoom> {
  const node = await createNode({ port: 0, history: 2_000, ...options });
  const client = connect(node.url, { user: 'alice' });
  for (let n = 0; n < count; n++) await client.publish('room', n);
  const page = document.createElement('main');
  const root: Root = createRoot(page);
  const show = (shown: ReactNode): Promise<void> =>
    act(async () => root.render(createElement(StrictMode, null, createElement(HalodProvider, { client }, shown))));
  await show(children);
  t.teardown(async () => {
    await act(async () => root.unmount());
    await client.close();
    await node.close();
  });
  return { url: node.url, node, client, page, show };
}

/** Lets React render until the page shows this text. */
export async function untilShows(t: ExecutionContext, { page }: Pick<ShownRoom, 'page'>, text: string): Promise<void> {
  const end = performance.now() + 15_000;
  while (textOf(page) !== text && performance.now() < end) {
    await act(() => new Promise((resolve) => setTimeout(resolve, 5)));
  }
  t.is(textOf(page), text);
}

export function textOf(page: Element): string {
  return Array.from(page.querySelectorAll('p'), (p) => p.textContent).join(' / ');
}
