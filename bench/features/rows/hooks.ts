/** React's hooks in happy-dom. Another page changes one item at a time, and the component shows only that item. */
// biome-ignore-all lint/correctness/noComponentHookFactories: each trial creates its component and hooks once
import assert from 'node:assert/strict';
import { QueryClient, useQuery } from '@tanstack/react-query';
import { createElement, type FunctionComponent, type ReactNode, useEffect, useMemo, useState } from 'react';
import type { Client, Message } from '../../../lib/client/index.js';
import { newName, range, type Stamped, stamped, TEXT, times } from '../../harness/load.js';
import type { Contender, FeatureRow, MeasuredWork, Trial } from '../row.js';
import { SOCKET_IO, socketAt, socketIoWithRedis } from '../socket-io.js';
import { forUsers, nodes, pageAt, publisherAt, publishInApp } from '../systems.js';

/** The types cover only what is used here, because `halod/react` is checked after the benchmarks. */
interface Hooks {
  readonly HalodProvider: FunctionComponent<{ client: Client; children?: ReactNode }>;
  useChannel(channel: string, options: { last: number }): { messages: readonly Message[] };
  useChannelState(channel: string): { state: ReadonlyMap<string, unknown> };
  useStream(channel: string): { text: string };
  usePresence(channel: string): { members: readonly { user: string; state?: unknown }[] };
  useLiveUpdates(channel: string, options: object): { status: string };
}

async function browser() {
  const window = new (await import('happy-dom')).Window();
  for (const name of ['window', 'document']) Reflect.set(globalThis, name, Reflect.get(window, name));
  const hooks: Hooks = await import(import.meta.resolve('halod/react'));
  return { hooks, createRoot: (await import('react-dom/client')).createRoot, pids: () => [] };
}

/** With `grows`, the component mounts again before each step, so that its data does not outgrow the trial's size. */
async function rendering(
  trial: Trial,
  useItem: () => unknown,
  change: () => unknown,
  { wrap = (child: ReactNode) => child, grows = false },
): Promise<MeasuredWork> {
  const { createRoot } = await trial.use(browser);
  const container = document.createElement('div');
  const root = createRoot(container);
  trial.defer(() => root.unmount());
  function Item() {
    const item = useItem() as Stamped | undefined;
    useEffect(() => {
      if (item === undefined) return;
      assert.equal(container.textContent, `${item.sentMicros}`);
      trial.inbox.receive(item);
    }, [item]);
    return createElement('p', null, item?.sentMicros);
  }
  const mount = () => trial.inbox.until(1, root.render(wrap(createElement(Item, { key: newName() }))));
  const step = () => trial.inbox.until(1, change());
  if (grows) return { units: 30, before: mount, step: () => times(30, 1, step) };
  await mount();
  return { units: 1, step };
}

function provide(hooks: Hooks, client: Client) {
  return (child: ReactNode) => createElement(hooks.HalodProvider, { client }, child);
}

/** `hookFor` returns a hook that returns the changed item. */
function withHalod(
  hookFor: (hooks: Hooks, channel: string, size: number) => () => unknown,
  stored?: 'messages' | 'keys',
): Contender {
  return async (trial) => {
    const [{ apps, urls }, { hooks }, channel] = [await trial.use(nodes), await trial.use(browser), newName()];
    const options = stored === 'keys' ? { key: 'key0' } : {};
    if (stored) await publishInApp(apps[0], [channel], trial.size, 100, stored === 'keys' ? 'key' : undefined);
    const [writer, client] = [pageAt(trial, urls[0]!), pageAt(trial, urls[1]!)];
    return rendering(trial, hookFor(hooks, channel, trial.size), () => writer.publish(channel, stamped(), options), {
      wrap: provide(hooks, client),
      grows: stored === 'messages',
    });
  };
}

type UseEvent = (listener: (item: Stamped) => void) => void;

function withSocketIo(hookFor: (useEvent: UseEvent, size: number) => () => unknown, grows = false) {
  const contender: Contender = async (trial) => {
    const [{ apps }, room] = [await trial.use(socketIoWithRedis), newName()];
    const writer = await socketAt(trial, apps[0].url, []);
    const socket = await socketAt(trial, apps[1].url, [room], { onMessage() {} });
    const useEvent: UseEvent = (listener) =>
      // biome-ignore lint/correctness/useExhaustiveDependencies: the first listener serves until the component unmounts
      useEffect(() => {
        socket.on('message', listener);
        return () => void socket.off('message', listener);
      }, []);
    return rendering(trial, hookFor(useEvent, trial.size), () => writer.emitWithAck('say', room, stamped()), { grows });
  };
  return [SOCKET_IO, contender] as const;
}

/** The same object for as long as the time is the same. */
function useStamped(sentMicros: number | undefined): Stamped | undefined {
  return useMemo(() => (sentMicros ? { text: TEXT, sentMicros } : undefined), [sentMicros]);
}

const chunk = () => `|${stamped().sentMicros}`;

function useLastChunk(text: string): Stamped | undefined {
  return useStamped(Number(text.slice(text.lastIndexOf('|') + 1)));
}

function queryOf(size: number) {
  const [queryClient, queryKey] = [new QueryClient(), ['rows']];
  // a second fetch finds the changes so far, as it would in a database
  const queryFn = async () => queryClient.getQueryData<Stamped[]>(queryKey) ?? range(size).map(stamped);
  return { query: { queryKey, queryFn, staleTime: Infinity }, queryClient };
}

export const ROWS: readonly FeatureRow[] = [
  {
    name: 'use-channel',
    unit: 'a new message',
    input: 'messages',
    sizes: [10, 1_000],
    halod: withHalod(
      (hooks, channel, last) => () => hooks.useChannel(channel, { last }).messages.at(-1)?.data,
      'messages',
    ),
    peer: withSocketIo(
      (useEvent, size) => () => {
        const [messages, setMessages] = useState(() => range(size).map(stamped));
        useEvent((message) => setMessages((old) => [...old, message]));
        return messages.at(-1);
      },
      true,
    ),
  },
  {
    name: 'use-channel-state',
    unit: 'a change',
    input: 'keys',
    sizes: [50, 5_000],
    halod: withHalod((hooks, channel) => () => hooks.useChannelState(channel).state.get('key0'), 'keys'),
    peer: withSocketIo((useEvent, size) => () => {
      const [state, setState] = useState(() => new Map(range(size).map((i) => [`key${i}`, stamped()])));
      useEvent((value) => setState((old) => new Map(old).set('key0', value)));
      return state.get('key0');
    }),
  },
  {
    name: 'use-stream',
    unit: 'a new chunk',
    input: 'earlier tokens',
    sizes: [100, 10_000],
    async halod(trial) {
      const [{ urls }, { hooks }] = [await trial.use(nodes), await trial.use(browser)];
      const [backend, client] = [publisherAt(trial, urls), pageAt(trial, urls[1]!)];
      let channel: string;
      let answer: WritableStreamDefaultWriter<string> | undefined;
      trial.defer(() => answer?.close());
      const work = await rendering(
        trial,
        () => useLastChunk(hooks.useStream(channel).text),
        () => answer!.write(chunk()),
        { wrap: provide(hooks, client), grows: true },
      );
      const before = async () => {
        const [old, name] = [answer, newName()];
        answer = backend.writable(name).getWriter();
        await answer.write(' '.repeat(5 * trial.size) + chunk());
        channel = name;
        await work.before!();
        await old?.close();
      };
      return { ...work, before };
    },
    peer: withSocketIo(
      (useEvent, size) => () => {
        const [text, setText] = useState(() => ' '.repeat(5 * size) + chunk());
        useEvent(({ sentMicros }) => setText((old) => `${old}|${sentMicros}`));
        return useLastChunk(text);
      },
      true,
    ),
  },
  {
    name: 'use-presence',
    unit: 'a changed state',
    input: 'members',
    sizes: [3, 300],
    async halod(trial) {
      const [{ urls }, { hooks }, channel] = [await trial.use(nodes), await trial.use(browser), newName()];
      const [first] = await forUsers(trial.size, async (server, i) => {
        const page = pageAt(trial, urls[server]!, `user${i}`);
        const room = page.subscribe(channel, { presence: stamped() });
        await page.ready();
        return room;
      });
      const client = pageAt(trial, urls[1]!);
      const useFirstState = () => {
        const state = hooks.usePresence(channel).members.find(({ user }) => user === 'user0')?.state as Stamped;
        return useStamped(state?.sentMicros);
      };
      return rendering(trial, useFirstState, () => first!.setPresence(stamped()), { wrap: provide(hooks, client) });
    },
  },
  {
    name: 'use-live-updates',
    unit: 'a changed row',
    input: 'rows',
    sizes: [100, 10_000],
    halod: withHalod((hooks, channel, size) => {
      const { query, queryClient } = queryOf(size);
      const apply = (rows: unknown[], { data }: Message) => rows.with(0, data);
      return () => {
        const { status } = hooks.useLiveUpdates(channel, { queryClient, queryKey: query.queryKey, apply });
        const { data } = useQuery(query, queryClient);
        return status === 'connected' ? data?.[0] : undefined;
      };
    }),
    peer: withSocketIo((useEvent, size) => {
      const { query, queryClient } = queryOf(size);
      return () => {
        useEvent((row) => queryClient.setQueryData(query.queryKey, (rows: Stamped[]) => rows.with(0, row)));
        return useQuery(query, queryClient).data?.[0];
      };
    }),
  },
];
