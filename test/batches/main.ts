/** `main.js quick|long [options of AVA]` runs the quick or the long tests, with one process of AVA for each lane. */
import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { readdirSync } from 'node:fs';
import { constants, getPriority, setPriority } from 'node:os';
import { sep } from 'node:path';
import { createInterface } from 'node:readline';
import { FOLDER, type Lane, longLanes, quickLanes } from './lanes.js';
import { writeBatches, writeConfig } from './write.js';

const AVA = 'node_modules/ava/entrypoints/cli.mjs';
/** Never above the priority of this process, because only root may raise one. */
const LOW_PRIORITY = Math.max(constants.priority.PRIORITY_BELOW_NORMAL, getPriority());
const [suite, ...options] = process.argv.slice(2);
if (suite !== 'quick' && suite !== 'long') throw new Error('the first argument must be quick or long');
const isLong = suite === 'long';

/** Resolves with a line for the summary. */
async function run(lane: Lane): Promise<string> {
  const began = performance.now();
  const isComputing = lane.name === 'computing';
  const node = (isComputing && process.env['COMPUTING_NODE']) || process.execPath;
  const colors = process.stdout.isTTY && process.stdout.hasColors() ? ['--color'] : [];
  const args = [AVA, '--config', writeConfig(`${suite}-${lane.name}`, lane), ...colors, ...options];
  const ava = spawn(node, args, { stdio: ['ignore', 'pipe', 'pipe'] });
  await once(ava, 'spawn');
  process.once('SIGTERM', () => ava.kill('SIGINT'));
  // Its workers then yield to tests that have deadlines. At the lowest priority, they would stand still on a busy machine.
  if (isComputing) setPriority(ava.pid!, LOW_PRIORITY);
  // only whole lines, because the lanes share the output
  createInterface({ input: ava.stdout }).on('line', (line) => console.log(line));
  createInterface({ input: ava.stderr }).on('line', (line) => console.error(line));
  const [code] = await once(ava, 'close');
  if (code !== 0) process.exitCode = 1;
  const seconds = Math.round((performance.now() - began) / 1_000);
  return `# the ${lane.name} lane ${code === 0 ? 'passed' : 'FAILED'} after ${seconds} s`;
}

const files = readdirSync(FOLDER, { recursive: true, encoding: 'utf8' })
  .filter((file) => file.endsWith('.test.js') && file.endsWith('.long.test.js') === isLong)
  .map((file) => file.replaceAll(sep, '/'))
  .sort();
if (files.length === 0) throw new Error(`${FOLDER} has no ${suite} tests`);
const lanes = isLong
  ? longLanes(files)
  : quickLanes(files).map((lane) => ({ ...lane, files: writeBatches(lane.files) }));
const summary = await Promise.all(lanes.filter((lane) => lane.files.length > 0).map(run));
console.log(summary.join('\n'));
