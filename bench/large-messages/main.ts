/** `npm run bench -- large-messages`: three nodes carry a chat, first alone, and then beside five messages of 1 MB a second. */
import { once } from 'node:events';
import { setTimeout as pause } from 'node:timers/promises';
import { Worker } from 'node:worker_threads';
import { Command } from 'commander';
import { type Client, connect } from '../../lib/client/index.js';
import { originOf, run, wholeNumber } from '../harness/command.js';
import { type Figure, figureTable, missedGoals } from '../harness/figures.js';
import { peakMiB } from '../harness/proc.js';
import { percentile } from '../harness/stats.js';
import { TortureCluster } from '../torture/harness/cluster.js';
import { LoopbackNetwork } from '../torture/harness/network.js';
import type { RoomPlan, RoomResult } from './room.js';

type Options = Omit<RoomPlan, 'urls'>;

const CHAT = { users: 30, intervalMs: 5, warmUpMs: 5_000 } as const;
const HISTORY_MIB = 32;
const CLIENT_MIB = 32;
/** The formula in docs/sizing.md, for a few clients. */
const ALLOWED_MIB = 350 + 4 * HISTORY_MIB + CLIENT_MIB;

/** Users take turns to send the time to the next user's room, until `end` resolves. */
async function chatUntil(end: Promise<unknown>, users: readonly Client[]): Promise<void> {
  const sent: Promise<unknown>[] = [];
  const timer = setInterval(() => {
    const turn = sent.length;
    sent.push(users[turn % users.length]!.publish(`chat:${(turn + 1) % users.length}`, performance.now()));
  }, CHAT.intervalMs);
  await end.finally(() => clearInterval(timer));
  await Promise.all(sent);
}

async function measure({ live }: TortureCluster, { readers, seconds }: Options): Promise<Figure[]> {
  const urls = live.map(({ process }) => process.url);
  const users = Array.from({ length: CHAT.users }, (_, i) => connect(urls, { user: `user-${i}` }));
  const delaysMs: number[] = [];
  for (const [i, user] of users.entries())
    user.subscribe<number>(`chat:${i}`).on('message', ({ data }) => delaysMs.push(performance.now() - data));
  const delaysUntil = (end: Promise<unknown>): Promise<number[]> =>
    chatUntil(end, users).then(() => delaysMs.splice(0));
  await delaysUntil(pause(CHAT.warmUpMs));
  const linesOfStart = new Set(live.flatMap(({ log }) => log));
  const alone = await delaysUntil(pause((seconds / 2) * 1_000));

  const workerData: RoomPlan = { urls, readers, seconds };
  const room = new Worker(new URL('./room.js', import.meta.url), { workerData });
  const result = once(room, 'message') as Promise<[RoomResult]>;
  const beside = await delaysUntil(result);
  const [{ latenciesMs, missing }] = await result;
  await Promise.all([room.terminate(), ...users.map((user) => user.close())]);
  const doubts = live
    .flatMap(({ log }) => log)
    .filter((line) => !linesOfStart.has(line) && /suspect|was stalled/.test(line));
  for (const line of doubts) console.error(line);
  const mostMiB = Math.max(...live.map(({ process }) => peakMiB(process.pid)));
  return [
    { name: 'chat alone, median', value: percentile(alone, 0.5), unit: 'ms' },
    { name: 'chat alone, p99', value: percentile(alone, 0.99), unit: 'ms' },
    { name: 'chat beside large messages, median', value: percentile(beside, 0.5), unit: 'ms' },
    { name: 'chat beside large messages, p99', value: percentile(beside, 0.99), unit: 'ms' },
    { name: 'publish of 1 MB, median', value: percentile(latenciesMs, 0.5), unit: 'ms' },
    { name: 'missing deliveries of large messages', value: missing, goalMax: 0 },
    { name: 'suspicions and stalls in the logs', value: doubts.length, goalMax: 0 },
    { name: 'most memory of a node', value: mostMiB, unit: 'MiB', goalMax: ALLOWED_MIB },
  ];
}

const command = new Command('npm run bench -- large-messages')
  .description('send five messages of 1 MB a second to one room, while other users chat')
  .option('--readers <N>', 'readers of the large messages', wholeNumber(1), 6)
  .option('--seconds <N>', 'how long the large messages are sent', wholeNumber(1), 40);

await run<Options>(command, async (given) => {
  const options = ['--message-size=1MB', `--history-memory=${HISTORY_MIB}MiB`, `--client-memory=${CLIENT_MIB}MiB`];
  const cluster = new TortureCluster({ network: new LoopbackNetwork(), options, onDisk: true });
  try {
    for (const name of ['n1', 'n2', 'n3']) await cluster.start(name);
    const figures = await measure(cluster, given);
    console.log(`${figureTable(figures)}\n\n${originOf(command)}`);
    return missedGoals(figures).length === 0;
  } finally {
    await cluster.close();
  }
});
