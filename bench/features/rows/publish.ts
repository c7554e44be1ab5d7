/** Publishing through each JavaScript interface. One page at another server reads every message. */
import { inTurn, newChannels, stamped, times } from '../../harness/load.js';
import type { Contender, FeatureRow } from '../row.js';
import { emitInApp, SOCKET_IO, type SocketIoApp, socketAt, socketIoWithRedis } from '../socket-io.js';
import { type NodeApp, nodes, pageAt, publisherAt, publishInApp, readerAt } from '../systems.js';
import { task } from '../tasks.js';

const IN_PARALLEL = { unit: 'a message', input: 'in parallel', sizes: [1, 100] } as const;
const countFor = (parallel: number) => Math.max(60, 6 * parallel);

/** With `isOneChannel`, all messages of a step go to the same channel. */
function channelsOfSteps(channels: string[], isOneChannel: boolean): () => string[] {
  return inTurn(isOneChannel ? channels.map((channel) => [channel]) : [channels]);
}

function fromPublisher(optionsOf?: (i: number) => object): Contender {
  return async (trial) => {
    const { urls } = await trial.use(nodes);
    const [channels, backend, units] = [newChannels(), publisherAt(trial, urls), countFor(trial.size)];
    const next = channelsOfSteps(channels, optionsOf !== undefined);
    await readerAt(trial, urls[1]!, channels);
    const publish = (some: string[]) =>
      times(units, trial.size, (i) => backend.publish(some[i % some.length]!, stamped(), optionsOf?.(i)));
    return { units, step: () => trial.inbox.until(units, publish(next())) };
  };
}

function fromSocketIo(isOneChannel: boolean): Contender {
  return async (trial) => {
    const { apps } = await trial.use(socketIoWithRedis);
    const [rooms, units] = [newChannels(), countFor(trial.size)];
    const next = channelsOfSteps(rooms, isOneChannel);
    await socketAt(trial, apps[1].url, rooms);
    return { units, step: () => trial.inbox.until(units, emitInApp(apps[0], next(), units, trial.size)) };
  };
}

const publishToMany = task(async ({ node }: NodeApp, channels: string[], calls: number) => {
  await times(calls, 1, () => node.publishToMany(channels, stamped()));
});
const emitToMany = task(async ({ emit }: SocketIoApp, rooms: string[], calls: number) => {
  await times(calls, 1, () => emit(rooms, stamped()));
});

export const ROWS: readonly FeatureRow[] = [
  {
    name: 'node-publish',
    ...IN_PARALLEL,
    async halod(trial) {
      const { apps, urls } = await trial.use(nodes);
      const [channels, units] = [newChannels(), countFor(trial.size)];
      await readerAt(trial, urls[1]!, channels);
      return { units, step: () => trial.inbox.until(units, publishInApp(apps[0], channels, units, trial.size)) };
    },
    peer: [SOCKET_IO, fromSocketIo(false)],
  },
  { name: 'publisher', ...IN_PARALLEL, halod: fromPublisher(), peer: [SOCKET_IO, fromSocketIo(false)] },
  {
    name: 'publisher-id',
    ...IN_PARALLEL,
    input: 'in parallel, in one channel',
    halod: fromPublisher(() => ({ id: crypto.randomUUID() })),
    peer: [SOCKET_IO, fromSocketIo(true)],
  },
  {
    name: 'publisher-as',
    ...IN_PARALLEL,
    input: 'in parallel, in one channel',
    halod: fromPublisher((i) => ({ as: `user${i % 100}` })),
    peer: [SOCKET_IO, fromSocketIo(true)],
  },
  {
    name: 'page-publish',
    ...IN_PARALLEL,
    async halod(trial) {
      const { urls } = await trial.use(nodes);
      const [channels, page, units] = [newChannels(), pageAt(trial, urls[0]!), countFor(trial.size)];
      await readerAt(trial, urls[1]!, channels);
      const next = inTurn(channels);
      const publish = () => page.publish(next(), stamped());
      return { units, step: () => trial.inbox.until(units, times(units, trial.size, publish)) };
    },
    peer: [
      SOCKET_IO,
      async (trial) => {
        const { apps } = await trial.use(socketIoWithRedis);
        const [rooms, page, units] = [newChannels(), await socketAt(trial, apps[0].url, []), countFor(trial.size)];
        await socketAt(trial, apps[1].url, rooms);
        const next = inTurn(rooms);
        const say = () => page.emitWithAck('say', next(), stamped());
        return { units, step: () => trial.inbox.until(units, times(units, trial.size, say)) };
      },
    ],
  },
  {
    name: 'publish-to-many',
    unit: 'a channel',
    input: 'channels',
    sizes: [10, 1_000],
    async halod(trial) {
      const [{ apps, urls }, channels] = [await trial.use(nodes), newChannels(trial.size)];
      await readerAt(trial, urls[1]!, channels.slice(-1));
      return { units: 5 * trial.size, step: () => trial.inbox.until(5, publishToMany(apps[0], channels, 5)) };
    },
    peer: [
      SOCKET_IO,
      async (trial) => {
        const [{ apps }, rooms] = [await trial.use(socketIoWithRedis), newChannels(trial.size)];
        await socketAt(trial, apps[1].url, rooms.slice(-1));
        return { units: 5 * trial.size, step: () => trial.inbox.until(5, emitToMany(apps[0], rooms, 5)) };
      },
    ],
  },
];
