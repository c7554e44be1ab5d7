/** `useLiveUpdates` with a real node, and with TanStack Query's own bindings for React, Vue and Svelte. */
import './library.js';
import { mock } from 'node:test';
import * as Query from '@tanstack/react-query';
import test, { type ExecutionContext } from 'ava';
import { createElement as h, type ReactNode, StrictMode, Suspense } from 'react';
import { until as eventually } from '../../bench/torture/harness/cluster.js';
import { type Client, connect, type Message } from '../../lib/client/index.js';
import { HalodProvider, useLiveUpdates, useMessages } from '../../lib/react/index.js';
import { startNode, until } from '../node/running.js';
import { loadSvelte } from './svelte-build.js';

// imported last, because they look for a DOM when they are loaded
const { createRoot } = await import('react-dom/client');
const [Vue, VueQuery, halodVue] = await Promise.all([
  import('vue'),
  import('@tanstack/vue-query'),
  import('../../lib/vue/index.js'),
]);

const apply = (rows: string[], { data }: Message): string[] => [...new Set([...rows, data as string])];

/** A database of lists, each with a channel of its name. The socket and the API each wait while they are held. */
async function startApp(t: ExecutionContext) {
  const held = { socket: false, api: false };
  const authenticate = () => until(() => !held.socket, 'the socket').then(() => ({ user: 'ann' }));
  const start = (port = 0) => startNode(t, { port, authenticate, authorize: () => true });
  const node = await start();
  // a cluster knows nothing of the time before its start, so a page of that time would fetch again
  await eventually('the node is older than the pages', 10_000, async () => {
    return !(await node.history('a', { after: 'recent-2500' })).gap;
  });
  const lists: Record<string, string[]> = { a: ['1'], b: ['x'] };
  const page = document.createElement('main');
  let client: Client | undefined;
  t.teardown(() => client?.close());
  const app = {
    held,
    node,
    lists,
    page,
    fetches: 0,
    client: (): Client => (client ??= connect(node.url)),
    async fetch(list = 'a'): Promise<string[]> {
      app.fetches++;
      const rows = [...lists[list]!];
      await until(() => !held.api, 'the API');
      return rows;
    },
    async add(row: string, list = 'a'): Promise<void> {
      lists[list]!.push(row);
      await app.node.publish(list, row);
    },
    async restartInMemory(): Promise<void> {
      await app.node.close({ drain: false });
      app.node = await start(Number(new URL(node.url).port));
    },
    async shows(text: string): Promise<void> {
      await until(() => page.textContent === text, text).catch(() => undefined);
      t.is(page.textContent, text);
    },
  };
  return app;
}

type App = Awaited<ReturnType<typeof startApp>>;

const newQueryClient = () => new Query.QueryClient({ defaultOptions: { queries: { staleTime: Infinity } } });

function showInReact(t: ExecutionContext, app: App, queryClient = newQueryClient()): (page: ReactNode) => void {
  const root = createRoot(app.page);
  t.teardown(() => {
    root.unmount();
    queryClient.clear();
  });
  return (page) => {
    const queries = h(Query.QueryClientProvider, { client: queryClient }, h(Suspense, { fallback: 'loading' }, page));
    root.render(h(StrictMode, null, h(HalodProvider, { client: app.client() }, queries)));
  };
}

function List({ app, useRows = Query.useQuery }: { app: App; useRows?: typeof Query.useQuery }): ReactNode {
  const options = Query.queryOptions({ queryKey: ['a'], queryFn: () => app.fetch() });
  const { status } = useLiveUpdates('a', { queryClient: Query.useQueryClient(), queryKey: options.queryKey, apply });
  return `${status} ${useRows(options).data}`;
}

for (const [kind, useRows] of [
  ['plain', Query.useQuery],
  ['suspense', Query.useSuspenseQuery as typeof Query.useQuery],
] as const)
  test.serial(`a ${kind} query is fetched once, before the socket is open, and gets the changes since`, async (t) => {
    const app = await startApp(t);
    app.held.socket = true;
    showInReact(t, app)(h(List, { app, useRows }));
    await app.shows('connecting 1');
    await app.add('2');
    app.held.socket = false;
    await app.shows('connected 1,2');
    await app.node.publish('a', 'cursor', { keep: false });
    await app.add('3');
    await app.shows('connected 1,2,3');
    t.is(app.fetches, 1);
  });

test.serial('a cached query that mounts again gets the changes that it has missed, without a fetch', async (t) => {
  const app = await startApp(t);
  const show = showInReact(t, app);
  show(h(List, { app }));
  await app.shows('connected 1');
  show('away');
  await app.shows('away');
  await app.add('2');
  show(h(List, { app }));
  await app.shows('connected 1,2');
  t.is(app.fetches, 1);
});

test.serial('data from server rendering is shown at once, and then fetched, because its age is unknown', async (t) => {
  const app = await startApp(t);
  const server = newQueryClient();
  await server.prefetchQuery({ queryKey: ['a'], queryFn: () => app.fetch() });
  const state = Query.dehydrate(server);
  server.clear();
  await app.add('2');
  app.held.api = true;
  showInReact(t, app)(h(Query.HydrationBoundary, { state }, h(List, { app })));
  await app.shows('connected 1');
  app.held.api = false;
  await app.shows('connected 1,2');
});

function Pages({ app }: { app: App }): ReactNode {
  const options = Query.infiniteQueryOptions({
    queryKey: ['a'],
    queryFn: ({ pageParam }) => app.fetch(pageParam),
    initialPageParam: 'a',
    getNextPageParam: () => 'b',
  });
  const query = Query.useInfiniteQuery(options);
  const { status } = useLiveUpdates('a', {
    queryClient: Query.useQueryClient(),
    queryKey: options.queryKey,
    apply: (data, message) => ({ ...data, pages: data.pages.with(0, apply(data.pages[0]!, message)) }),
  });
  return h('p', { onClick: () => query.fetchNextPage() }, `${status} ${query.data?.pages.join(' / ')}`);
}

test.serial('an infinite query keeps a change that arrives while it fetches its next page', async (t) => {
  const app = await startApp(t);
  showInReact(t, app)(h(Pages, { app }));
  await app.shows('connected 1');
  app.held.api = true;
  app.page.querySelector('p')!.click();
  await app.add('2');
  await app.shows('connected 1,2');
  app.held.api = false;
  await app.shows('connected 1,2 / x');
  t.is(app.fetches, 2);
});

function Count({ app, channel }: { app: App; channel: string | { match: string } }): ReactNode {
  const { data } = Query.useQuery({ queryKey: ['a'], queryFn: () => app.fetch() });
  const { status } = useLiveUpdates(channel, { queryClient: Query.useQueryClient(), queryKey: ['a'] });
  return `${status} ${data}`;
}

test.serial('a pattern without apply, and a history that is cleared, make the query fetch again', async (t) => {
  const app = await startApp(t);
  const show = showInReact(t, app);
  show(h(Count, { app, channel: 'a' }));
  await app.shows('connected 1');
  await app.node.deleteHistory('a');
  await until(() => app.fetches === 2, 'the second fetch');
  show(h(Count, { app, channel: { match: 'a*' } }));
  await until(() => app.fetches === 3, 'the fetch for the pattern');
  await app.add('2');
  await app.shows('connected 1,2');
});

function Store({ onReset }: { onReset(): void }): ReactNode {
  useMessages('a', () => {}, { onReset });
  return null;
}

test.serial('a page whose channel has had no message loads again after the cluster has lost its history', async (t) => {
  const app = await startApp(t);
  let resets = 0;
  showInReact(t, app)([h(List, { app, key: 1 }), h(Store, { onReset: () => resets++, key: 2 })]);
  await app.shows('connected 1');
  app.client().networkChanged();
  await app.client().ready();
  await app.client().history('a');
  t.deepEqual([app.fetches, resets], [1, 1]);
  app.lists['a']!.push('lost');
  await app.restartInMemory();
  await app.shows('connected 1,lost');
  await until(() => resets === 2, 'the reset');
});

function Misused({ app }: { app: App }): ReactNode {
  const queryClient = Query.useQueryClient();
  useLiveUpdates('a', { queryClient, queryKey: ['a'], apply: async (rows, message) => apply(rows, message) });
  const { status } = useLiveUpdates('a', { queryClient, queryKey: ['typo'] });
  return `${status} ${Query.useQuery({ queryKey: ['a'], queryFn: () => app.fetch() }).data}`;
}

test.serial('an async apply and a wrong key are named in the console', async (t) => {
  const app = await startApp(t);
  const [error, warn] = [mock.method(console, 'error', () => {}), mock.method(console, 'warn', () => {})];
  t.teardown(() => mock.reset());
  showInReact(t, app)(h(Misused, { app }));
  await app.shows('connected 1');
  await app.add('2');
  await app.shows('connected 1,2');
  t.regex(String(error.mock.calls[0]!.arguments), /not a promise/);
  t.regex(String(warn.mock.calls[0]!.arguments), /no query with the whole key \["typo"\]/);
});

test.serial('the deletion of a message that a page never got makes it load again', async (t) => {
  const app = await startApp(t);
  let resets = 0;
  showInReact(t, app)([h(List, { app, key: 1 }), h(Store, { onReset: () => resets++, key: 2 })]);
  await app.shows('connected 1');
  app.lists['a']!.push('large');
  await app.node.deleteMessage('a', 'skipped');
  await app.shows('connected 1,large');
  t.is(resets, 2);
});

/** Each shows the list `a`, and returns a function that changes its query and its channel to `b`. */
const OTHER_LIBRARIES: Record<string, (t: ExecutionContext, app: App) => Promise<() => void>> = {
  async Vue(t, app) {
    const list = Vue.ref('a');
    const queryClient = new VueQuery.QueryClient();
    const Rows = {
      setup() {
        const queryKey = ['lists', { list }];
        const { data } = VueQuery.useQuery({ queryKey, queryFn: () => app.fetch(list.value) });
        const { status } = halodVue.useLiveUpdates(list, { queryClient, queryKey, apply });
        return () => `${status.value} ${data.value}`;
      },
    };
    const root = Vue.createApp(() => Vue.h(halodVue.HalodProvider, { client: app.client() }, () => Vue.h(Rows)));
    root.use(VueQuery.VueQueryPlugin, { queryClient }).mount(app.page);
    t.teardown(() => {
      root.unmount();
      queryClient.clear();
    });
    return () => (list.value = 'b');
  },
  async Svelte(t, app) {
    const Page = `
      <script>
        import { createQuery } from '@tanstack/svelte-query';
        import { provideHalod, useLiveUpdates } from 'halod/svelte';
        let { app, apply, queryClient } = $props();
        let list = $state('a');
        export const showOther = () => (list = 'b');
        provideHalod({ client: app.client() });
        const query = createQuery(() => ({ queryKey: [list], queryFn: () => app.fetch(list) }), () => queryClient);
        const live = useLiveUpdates(() => list, () => ({ queryClient, queryKey: [list], apply }));
      </script>
      {live.status} {String(query.data)}`;
    const entry = `
      export { mount, unmount } from 'svelte';
      export { QueryClient } from '@tanstack/svelte-query';
      export { default as Page } from 'Page.svelte';`;
    const svelte = await loadSvelte('live-updates', 'client', entry, { 'Page.svelte': Page });
    const queryClient = new svelte.QueryClient();
    const page = svelte.mount(svelte.Page, { target: app.page, props: { app, apply, queryClient } });
    t.teardown(async () => {
      await svelte.unmount(page);
      queryClient.clear();
    });
    return page.showOther;
  },
};

for (const [library, show] of Object.entries(OTHER_LIBRARIES))
  test.serial(`${library}: a query gets a change during its fetch, and follows its key`, async (t) => {
    const app = await startApp(t);
    app.held.api = true;
    const showOther = await show(t, app);
    await app.shows('connected undefined');
    await app.add('2');
    app.held.api = false;
    await app.shows('connected 1,2');
    const { fetches } = app;
    showOther();
    await app.shows('connected x');
    await app.add('3');
    await app.add('y', 'b');
    await app.shows('connected x,y');
    t.deepEqual([fetches, app.fetches], [1, 2]);
  });
