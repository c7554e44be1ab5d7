/** Backends without the JavaScript library: plain HTTP, and Python. One page at another server reads every message. */
import { spawn } from 'node:child_process';
import { createInterface } from 'node:readline';
import { API_KEY } from '../../harness/credentials.js';
import { inTurn, newChannels, range, stamped, times } from '../../harness/load.js';
import { versionOf } from '../../peers/system.js';
import type { Contender, FeatureRow, MeasuredWork, Trial } from '../row.js';
import { centrifugeAt, centrifugos, nodes, post, publishInApp, readerAt } from '../systems.js';

const PYTHON = 'bench/peers/.venv/bin/python';
const INSTALL =
  'python3 -m venv bench/peers/.venv && bench/peers/.venv/bin/pip install -r bench/peers/requirements.txt';

interface Target {
  readonly system: 'halod' | 'cent';
  readonly urls: readonly string[];
  readonly channels: string[];
}

type Backend = (trial: Trial, target: Target) => Promise<MeasuredWork>;

function forBoth(peerTitle: string, backend: Backend) {
  const halod: Contender = async (trial) => {
    const [{ urls }, channels] = [await trial.use(nodes), newChannels()];
    await readerAt(trial, urls[1]!, channels);
    return backend(trial, { system: 'halod', urls, channels });
  };
  const centrifugo: Contender = async (trial) => {
    const [{ urls }, channels] = [await trial.use(centrifugos), newChannels()];
    const page = centrifugeAt(trial, urls[1]!);
    for (const channel of channels) {
      const room = page.newSubscription(channel).on('publication', ({ data }) => trial.inbox.receive(data));
      room.subscribe();
      await room.ready();
    }
    return backend(trial, { system: 'cent', urls, channels });
  };
  return { unit: 'a message', halod, peer: [peerTitle, centrifugo] } as const;
}

/** Starts a program of `backend.py`, which ends with the trial. Returns a function that has it handle some messages. */
async function python(trial: Trial, program: string, url: string, channels: readonly string[]) {
  const printVersion = 'import importlib.metadata as m; print("version", m.version("cent"))';
  const versions = versionOf('cent', [PYTHON, '-c', printVersion], /^version (\S+)$/, INSTALL);
  const settings = JSON.stringify({ url, key: API_KEY, channels, parallel: trial.size });
  const child = spawn(PYTHON, ['-u', 'bench/features/backend.py', program, settings], {
    env: { ...process.env, PYTHONPATH: 'examples/python' },
    stdio: ['pipe', 'pipe', 'inherit'],
  });
  trial.defer(() => child.kill('SIGKILL'));
  await trial.use(async () => ({ versions, pids: () => [child.pid!] }));
  const lines = createInterface(child.stdout)[Symbol.asyncIterator]();
  const answer = async (): Promise<undefined> => {
    if ((await lines.next()).done) throw new Error(`the Python program ${program} has failed`);
  };
  await answer();
  return (count: number) => {
    child.stdin.write(`${count}\n`);
    return answer();
  };
}

function publishInPython(client: 'threads' | 'asyncio'): Backend {
  return async (trial, { system, urls, channels }) => {
    const [publish, units] = [
      await python(trial, `${system}-${client}`, urls[0]!, channels),
      Math.max(20, 2 * trial.size),
    ];
    return { units, step: () => trial.inbox.until(units, publish(units)) };
  };
}

function readInPython(program: 'subscribe' | 'consume'): Contender {
  return async (trial) => {
    const [{ apps, urls }, channels] = [await trial.use(nodes), newChannels()];
    const read = await python(trial, program, urls[1]!, channels);
    const step = async () =>
      void (await Promise.all([read(trial.size), publishInApp(apps[0], channels, trial.size, 100)]));
    return { units: trial.size, step };
  };
}

const CENTRIFUGO = 'Centrifugo + Redis';
const CENT = 'cent + Centrifugo + Redis';
const AT_ONCE = { unit: 'a message', input: 'at once', sizes: [10, 1_000] } as const;

export const ROWS: readonly FeatureRow[] = [
  {
    name: 'http-publish',
    input: 'in parallel',
    sizes: [1, 100],
    ...forBoth(CENTRIFUGO, async ({ size, inbox }, { system, urls, channels }) => {
      const [url, next] = [`${urls[0]}/${system === 'halod' ? 'v1' : 'api'}/publish`, inTurn(channels)];
      const publish = () => post(url, { channel: next(), data: stamped() });
      return { units: 2 * size, step: () => inbox.until(2 * size, times(2 * size, size, publish)) };
    }),
  },
  {
    name: 'http-batch',
    input: 'in a batch',
    sizes: [10, 1_000],
    ...forBoth(CENTRIFUGO, async ({ size, inbox }, { system, urls, channels }) => {
      const next = inTurn(channels);
      const publish = (messages: object[]) =>
        system === 'halod'
          ? post(`${urls[0]}/v1/publish`, { messages })
          : post(`${urls[0]}/api/batch`, { commands: messages.map((each) => ({ publish: each })), parallel: true });
      const batch = () => range(size).map(() => ({ channel: next(), data: stamped() }));
      return { units: size, step: () => inbox.until(size, publish(batch())) };
    }),
  },
  { name: 'python-publish', input: 'threads', sizes: [1, 10], ...forBoth(CENT, publishInPython('threads')) },
  { name: 'python-async', input: 'in parallel', sizes: [1, 100], ...forBoth(CENT, publishInPython('asyncio')) },
  { name: 'python-subscribe', ...AT_ONCE, halod: readInPython('subscribe') },
  { name: 'python-worker', ...AT_ONCE, unit: 'a job', halod: readInPython('consume') },
];
