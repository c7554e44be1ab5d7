/** `npm run bench -- suspend`: how soon messages flow again after SIGSTOP and SIGCONT of all nodes, with and without the clients. */
import { loadavg } from 'node:os';
import { setTimeout as pause } from 'node:timers/promises';
import { Command } from 'commander';
import { originOf, run, wholeNumber } from '../harness/command.js';
import { withQuotas } from '../harness/cpu-quota.js';
import { Progress } from '../harness/progress.js';
import { type Remote, startRemote } from '../harness/remote.js';
import { table } from '../harness/report.js';
import { printed, printedRuns } from '../harness/stats.js';
import { startCluster } from '../soak/cluster.js';
import type { TickingClients } from './clients.js';

/** Before each suspension, so that the cluster has recovered from its start or from the previous one. */
const CALM_MS = 15_000;
const PATIENCE_MS = 120_000;
const CHECK_MS = 50;

interface Options {
  readonly seconds: number;
  readonly runs: number;
  readonly cpu?: number;
}

interface Recovery {
  readonly seconds: number;
  /** The pairs of source and reader that took longest. */
  readonly slowest: readonly string[];
}

/** Resolves once new messages from all sources have reached all clients. */
async function untilFlowing(clients: Remote<TickingClients>): Promise<Recovery> {
  const beganAt = Date.now();
  for (let slowest: string[] = []; ; await pause(CHECK_MS)) {
    const silent = await clients.silentSince(beganAt);
    const waitedMs = Date.now() - beganAt;
    if (silent.length === 0) return { seconds: waitedMs / 1_000, slowest };
    if (waitedMs > PATIENCE_MS) throw new Error(`still no messages: ${silent.join(', ')}`);
    slowest = silent;
  }
}

const command = new Command('npm run bench -- suspend')
  .description('suspend three nodes, and measure how soon messages and jobs flow again')
  .option('--seconds <N>', 'the length of a suspension', wholeNumber(1), 120)
  .option('--runs <N>', 'the suspensions of each kind', wholeNumber(1), 3)
  .option('--cpu <PERCENT>', 'the share of a core that each process has on waking; needs root', wholeNumber(3, 100));

await run<Options>(command, async ({ seconds, runs, cpu }) => {
  const { nodes, urls } = await startCluster({});
  const clients = await startRemote<TickingClients>(new URL('clients.js', import.meta.url), urls);
  const nodePids = nodes.map(({ pid }) => pid);
  const allPids = [...nodePids, clients.pid];
  const progress = new Progress(2 * runs);
  const rows: string[][] = [];
  await untilFlowing(clients.object);
  for (const [name, pids] of Object.entries({ nodes: nodePids, 'nodes and clients': allPids })) {
    const wake = (): Promise<Recovery> => {
      for (const pid of pids) process.kill(pid, 'SIGCONT');
      return untilFlowing(clients.object);
    };
    const waits: number[] = [];
    const loads: number[] = [];
    for (let i = 0; i < runs; i++) {
      await pause(CALM_MS);
      for (const pid of pids) process.kill(pid, 'SIGSTOP');
      await pause(1_000 * seconds);
      loads.push(loadavg()[0]!);
      const recovery = await (cpu === undefined ? wake() : withQuotas(allPids, cpu / 100, wake));
      waits.push(recovery.seconds);
      progress.done(`${name}: ${printed(recovery.seconds)} s, the last were ${recovery.slowest.join(', ')}`);
    }
    rows.push([name, printedRuns(waits), printedRuns(loads)]);
  }
  const gaps = await clients.object.gaps();
  console.log(`${table(['suspended', 'seconds until messages flow', 'load average'], rows)}\n`);
  console.log(`${gaps} gaps\n\n${originOf(command)}`);
  return gaps === 0;
});
