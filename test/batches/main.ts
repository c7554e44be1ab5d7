/**
 * `main.js quick|long|extended [paths] [options of AVA]` runs that suite, or else the tests at the paths, with one
 * process of AVA for each lane.
 */
import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { mkdtempSync, rmSync } from 'node:fs';
import { constants, getPriority, setPriority, tmpdir } from 'node:os';
import { join } from 'node:path';
import { createInterface } from 'node:readline';
import { isInCheckout, LAST_RELEASE } from '../compat/releases.js';
import { filesAt, filesOf } from './files.js';
import { type Lane, longLanes, mediumLanes, RELEASED_MANUAL, singleLane } from './lanes.js';
import { writeBatches, writeConfig } from './write.js';

const AVA = 'node_modules/ava/entrypoints/cli.js';
/** Never above the priority of this process, because only root may raise one. */
const LOW_PRIORITY = Math.max(constants.priority.PRIORITY_BELOW_NORMAL, getPriority());
const [suite, ...paths] = process.argv.slice(2);
const firstOption = paths.findIndex((argument) => argument.startsWith('-'));
const options = firstOption < 0 ? [] : paths.splice(firstOption);

/** Resolves with a line for the summary. */
async function run(lane: Lane): Promise<string> {
  const began = performance.now();
  const colors = process.stdout.isTTY && process.stdout.hasColors() ? ['--color'] : [];
  const args = [AVA, '--config', writeConfig(`${suite}-${lane.name}`, lane), ...colors, ...options];
  const ava = spawn(process.execPath, args, { stdio: ['ignore', 'pipe', 'pipe'] });
  await once(ava, 'spawn');
  process.once('SIGTERM', () => ava.kill('SIGINT'));
  // Its workers then yield to tests that have deadlines. At the lowest priority, they would stand still on a busy machine.
  if (lane.name.endsWith('computing')) setPriority(ava.pid!, LOW_PRIORITY);
  // only whole lines, because the lanes share the output
  createInterface({ input: ava.stdout }).on('line', (line) => console.log(line));
  createInterface({ input: ava.stderr }).on('line', (line) => console.error(line));
  const [code] = await once(ava, 'close');
  if (code !== 0) process.exitCode = 1;
  const seconds = Math.round((performance.now() - began) / 1_000);
  return `# the ${lane.name} lane ${code === 0 ? 'passed' : 'FAILED'} after ${seconds} s`;
}

function batched(lane: Lane): Lane {
  return { ...lane, files: writeBatches(lane) };
}

/** The rounds run one after another, and the lanes of a round side by side. */
function planRounds(): Lane[][] {
  if (paths.length > 0) return [[batched(singleLane(filesAt(paths)))]];
  if (suite === 'quick') return [[batched(singleLane(filesOf('quick')))]];
  if (suite !== 'long') return [longLanes(filesOf(suite!))];
  const released = isInCheckout(LAST_RELEASE, process.cwd()) ? [RELEASED_MANUAL] : [];
  return [mediumLanes(filesOf('medium')).map(batched), longLanes(filesOf('long')), released];
}

// Test files leave results here that others need too, such as the packed package.
const runFolder = mkdtempSync(join(tmpdir(), 'halod-run-'));
process.env['TEST_RUN_FOLDER'] = runFolder;
process.once('exit', () => rmSync(runFolder, { recursive: true }));
let isStopped = false;
process.once('SIGTERM', () => {
  isStopped = true;
});
const summary: string[] = [];
for (const lanes of planRounds()) {
  if (isStopped) break;
  summary.push(...(await Promise.all(lanes.filter((lane) => lane.files.length > 0).map(run))));
}
if (summary.length > 1) console.log(summary.join('\n'));
