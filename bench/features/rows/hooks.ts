/** React's hooks in happy-dom. Another page changes one item at a time, and the component shows only that item. */
// biome-ignore-all lint/correctness/noComponentHookFactories: each trial creates its component and hooks once
import assert from 'node:assert/strict';
import { QueryClient, useQuery } from '@tanstack/react-query';
import { createElement, type FunctionComponent, type ReactNode, useEffect, useState } from 'react';
import type { Client, Message } from '../../../lib/client/index.js';
import { newName, range, type Stamped, stamped, times } from '../../harness/load.js';
import type { Contender, FeatureRow, MeasuredWork, Trial } from '../row.js';
import { SOCKET_IO, socketAt, socketIoWithRedis } from '../socket-io.js';
import { nodes, pageAt, publishInApp } from '../systems.js';

/** The types cover only what is used here, because `halod/react` is checked after the benchmarks. */
interface Hooks {
  readonly HalodProvider: FunctionComponent<{ client: Client; children?: ReactNode }>;
  useChannel(channel: string, options: { last: number }): { messages: readonly Message[] };
  useChannelState(channel: string): { state: ReadonlyMap<string, unknown> };
  useLiveUpdates(channel: string, options: object): { status: string };
}

const CHANGES = 30;

async function browser() {
  const window = new (await import('happy-dom')).Window();
  for (const name of ['window', 'document']) Reflect.set(globalThis, name, Reflect.get(window, name));
  const hooks: Hooks = await import(import.meta.resolve('halod/react'));
  return { hooks, createRoot: (await import('react-dom/client')).createRoot, pids: () => [] };
}

/** Mounts the component again before each step, so that a list does not outgrow its size. */
async function rendering(
  trial: Trial,
  useItem: () => unknown,
  change: () => unknown,
  wrap = (child: ReactNode) => child,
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
  return {
    units: CHANGES,
    before: () => trial.inbox.until(1, root.render(wrap(createElement(Item, { key: newName() })))),
    step: () => times(CHANGES, 1, () => trial.inbox.until(1, change())),
  };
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
    return rendering(
      trial,
      hookFor(hooks, channel, trial.size),
      () => writer.publish(channel, stamped(), options),
      (child) => createElement(hooks.HalodProvider, { client }, child),
    );
  };
}

type UseEvent = (listener: (item: Stamped) => void) => void;

function withSocketIo(hookFor: (useEvent: UseEvent, size: number) => () => unknown) {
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
    return rendering(trial, hookFor(useEvent, trial.size), () => writer.emitWithAck('say', room, stamped()));
  };
  return [SOCKET_IO, contender] as const;
}

function queryOf(size: number) {
  const query = { queryKey: ['rows'], queryFn: async () => range(size).map(stamped), staleTime: Infinity };
  return { query, queryClient: new QueryClient() };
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
    peer: withSocketIo((useEvent, size) => () => {
      const [messages, setMessages] = useState(() => range(size).map(stamped));
      useEvent((message) => setMessages((old) => [...old, message]));
      return messages.at(-1);
    }),
  },
  {
    name: 'use-channel-state',
    unit: 'a change',
    input: 'keys',
    sizes: [100, 10_000],
    halod: withHalod((hooks, channel) => () => hooks.useChannelState(channel).state.get('key0'), 'keys'),
    peer: withSocketIo((useEvent, size) => () => {
      const [state, setState] = useState(() => new Map(range(size).map((i) => [`key${i}`, stamped()])));
      useEvent((value) => setState((old) => new Map(old).set('key0', value)));
      return state.get('key0');
    }),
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
