/**
 * What halod and Socket.IO add to the start of an app: the time from before the import until the first message is
 * published, and the resident memory a moment later. Each run is a new process, and the libraries take turns.
 */
import { execFileSync } from 'node:child_process';
import { fileURLToPath } from 'node:url';
import { Command } from 'commander';
import { median, printedRuns } from '../harness/stats.js';
import type { Cost } from './app.js';

const APP = fileURLToPath(new URL('app.js', import.meta.url));
const FIGURES = [
  ['Time until it serves, ms', 'ms'],
  ['CPU time of all threads, ms', 'cpuMs'],
  ['Added memory, MiB', 'addedMiB'],
] as const;

function costOf(library: string): Cost {
  return JSON.parse(execFileSync(process.execPath, [APP, library], { encoding: 'utf8' })) as Cost;
}

const { rounds } = new Command('npm run bench -- guest')
  .option('--rounds <n>', 'starts of each library', Number, 11)
  .parse()
  .opts<{ rounds: number }>();
const runs = Array.from({ length: rounds }, () => ({ halod: costOf('halod'), socketIo: costOf('socket.io') }));

console.log(`| Node ${process.versions.node} | halod | Socket.IO | Ratio |\n|---|--:|--:|--:|`);
for (const [title, field] of FIGURES) {
  const [halod, socketIo] = [runs.map((run) => run.halod[field]), runs.map((run) => run.socketIo[field])];
  const ratio = (median(halod) / median(socketIo)).toFixed(1);
  console.log(`| ${title} | ${printedRuns(halod)} | ${printedRuns(socketIo)} | ${ratio} |`);
}
