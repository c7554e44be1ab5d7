/** Workers, with the apps of `npm run bench -- jobs`. */
import { startRemote } from '../../harness/remote.js';
import { temporaryDirectory } from '../../harness/servers.js';
import type { QueueApp, ServersUnderTest } from '../../jobs/queue.js';
import { halod } from '../../peers/halod.js';
import { packageVersions, redisVersion, startRedis } from '../../peers/system.js';
import type { FeatureRow, MeasuredWork, Trial } from '../row.js';
import { WARM_UP_MESSAGES } from '../systems.js';

async function appsAt(address: ServersUnderTest, servers: readonly { readonly pid: number }[]) {
  const start = () => startRemote<QueueApp>(new URL('../../jobs/queue.js', import.meta.url), address);
  const apps = await Promise.all([start(), start()]);
  const [{ object: producer }, { object: worker }] = apps;
  await worker.startWorker(0);
  await Promise.all([producer.addAtOnce(WARM_UP_MESSAGES), worker.untilDone(WARM_UP_MESSAGES)]);
  await worker.stopWorker();
  return { producer, worker, pids: () => [...servers, ...apps].map(({ pid }) => pid) };
}

async function withHalod() {
  const { endpoints, nodes } = await halod.start(3, temporaryDirectory(), {});
  return appsAt({ urls: endpoints.map(({ host, port }) => `http://${host}:${port}`) }, nodes);
}

async function withBullmq() {
  const versions = { ...packageVersions('bullmq'), ...redisVersion() };
  const redis = await startRedis();
  return { ...(await appsAt({ redisPort: redis.port }, [redis])), versions };
}

function forBoth(prepare: (trial: Trial, apps: Awaited<ReturnType<typeof appsAt>>) => Promise<MeasuredWork>) {
  const at = (start: typeof withHalod) => async (trial: Trial) => {
    const apps = await trial.use(start);
    trial.defer(() => apps.worker.stopWorker());
    return prepare(trial, apps);
  };
  return { unit: 'a job', halod: at(withHalod), peer: ['BullMQ', at(withBullmq)] } as const;
}

export const ROWS: readonly FeatureRow[] = [
  {
    name: 'jobs-backlog',
    input: 'waiting',
    sizes: [200, 20_000],
    ...forBoth(async ({ size }, { producer, worker }) => ({
      units: size,
      before: () => worker.stopWorker().then(() => producer.addAtOnce(size)),
      step: async () => void (await worker.startWorker(0).then(() => worker.untilDone(size))),
    })),
  },
  {
    name: 'jobs-one-by-one',
    input: 'in a row',
    sizes: [2, 200],
    ...forBoth(async ({ size }, { worker }) => {
      await worker.startWorker(0);
      return { units: size, step: () => worker.addOneByOne(size) };
    }),
  },
  {
    name: 'jobs-paced',
    input: 'a second, of 10 ms each',
    sizes: [10, 100],
    ...forBoth(async ({ size }, { producer, worker }) => {
      await worker.startWorker(10);
      const units = Math.ceil(size / 4);
      const step = async () =>
        (await Promise.all([worker.untilDone(units), producer.addEvery(1_000 / size, units)]))[0];
      return { units, step };
    }),
  },
];
