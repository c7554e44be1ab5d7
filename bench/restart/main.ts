/**
 * `npm run bench -- restart`: how long a node with a full history needs from its start until it serves, and how large its directory
 * gets. The node is filled several times over, and is killed at a moment when its directory is about as large as it ever was.
 */
import { execFileSync } from 'node:child_process';
import { cpSync, rmSync, statSync } from 'node:fs';
import { join, resolve } from 'node:path';
import { setTimeout as pause } from 'node:timers/promises';
import { benchmark, oneOrMore, originOf, run, wholeNumber } from '../harness/command.js';
import { directoryBytes } from '../harness/directory-size.js';
import { cpuMsOf } from '../harness/proc.js';
import { Progress } from '../harness/progress.js';
import { ResultFiles, table } from '../harness/report.js';
import { removeDirectory, temporaryDirectory } from '../harness/servers.js';
import { median, printed, printedRuns } from '../harness/stats.js';
import { loopbackPlace } from '../torture/harness/network.js';
import { TortureNode } from '../torture/harness/node-process.js';

const MIB = 2 ** 20;
const READY_GOAL_S = 5;
const DIRECTORY_GOAL_FACTOR = 2.5;
/** How often the node gets as many messages as it holds, before it may be killed. */
const FILLS = 5;
/** History counts as full, and the directory as large as ever, from this share on. */
const NEARLY = 0.95;
const REQUEST = { messagesMax: 1_000, bytesMax: 500_000, atOnce: 2 } as const;
const SAMPLE_INTERVAL_MS = 10;
/** The directory is watched for this long after a start, because the node may compact it then. */
const AFTER_START_MS = 8_000;

interface Load {
  readonly title: string;
  readonly bytes: number;
  /** Enough that memory is full before a channel is. */
  readonly channels: number;
}

const LOADS: Readonly<Record<string, Load>> = {
  chat: { title: 'messages of 100 bytes in 10,000 channels', bytes: 100, channels: 10_000 },
  large: { title: 'messages of 16 kB in 2,000 channels', bytes: 16_000, channels: 2_000 },
  channels: { title: 'a channel for each message of 100 bytes', bytes: 100, channels: Number.POSITIVE_INFINITY },
};

interface Options {
  readonly case: readonly string[];
  readonly runs: number;
  readonly memory: number;
  readonly release?: string;
  readonly extend?: boolean;
}

/** Resolves with the text of the answer. @throws Error if it is a failure, also of one message in a batch */
async function call({ url }: TortureNode, path: string, body?: object): Promise<string> {
  const post = body && { method: 'POST', body: JSON.stringify(body), headers: { 'content-type': 'application/json' } };
  const response = await fetch(`${url}${path}`, post);
  const text = await response.text();
  const errorAt = response.ok ? text.indexOf('"error":') : 0;
  if (errorAt >= 0) throw new Error(`${path}: ${text.slice(errorAt, errorAt + 200)}`);
  return text;
}

async function historyBytesOf(node: TortureNode): Promise<number> {
  return Number(/^halod_history_bytes (\S+)/m.exec(await call(node, '/metrics'))![1]);
}

/** One node and its directory, through a filling and several starts. */
class Trial {
  readonly #load: Load;
  readonly #memoryBytes: number;
  readonly #release: string | undefined;
  readonly #folder = temporaryDirectory();
  readonly #data = join(this.#folder, 'data');
  /** The directory as the killed node has left it. */
  readonly #saved = join(this.#folder, 'saved');
  readonly #sampler = setInterval(() => this.#sample(), SAMPLE_INTERVAL_MS);
  #peakBytes = 0;
  #sent = 0;
  #heldBytes = 0;

  constructor(load: Load, memoryBytes: number, release: string | undefined) {
    this.#load = load;
    this.#memoryBytes = memoryBytes;
    this.#release = release;
  }

  get peakFactor(): number {
    return this.#peakBytes / this.#memoryBytes;
  }

  /** Returns the size at which the node has left its directory, as a factor of its memory. */
  async fillAndKill(): Promise<number> {
    const node = await this.#start();
    while ((await historyBytesOf(node)) < this.#memoryBytes * NEARLY) await this.#publishSome(node);
    const held = this.#sent;
    while (this.#sent < held * FILLS) await this.#publishSome(node);
    while (this.#sent < held * FILLS * 2 && this.#sample() < this.#peakBytes * NEARLY) await this.#publishSome(node);
    this.#heldBytes = await historyBytesOf(node);
    await node.kill();
    // the lock is a socket, which cannot be copied
    cpSync(this.#data, this.#saved, { recursive: true, filter: (path) => !statSync(path).isSocket() });
    return directoryBytes(this.#saved) / this.#memoryBytes;
  }

  /** The node serves once it has answered a read with the last message before the kill, and has acknowledged a new one. */
  async restart(): Promise<{ readonly seconds: number; readonly cpuSeconds: number }> {
    rmSync(this.#data, { recursive: true });
    cpSync(this.#saved, this.#data, { recursive: true });
    // otherwise the node's first fsync would wait for the copy
    execFileSync('sync', ['--file-system', this.#data]);
    const startedAt = performance.now();
    const node = await this.#start();
    const { channel, data } = this.#messageOf(this.#sent - 1);
    const history = await call(node, `/v1/history/${channel}?limit=1000`);
    await call(node, '/v1/publish', this.#messageOf(this.#sent));
    const times = { seconds: (performance.now() - startedAt) / 1e3, cpuSeconds: cpuMsOf([node.pid]) / 1e3 };
    if (!history.includes(data)) throw new Error('the node has lost its last message');
    await pause(AFTER_START_MS);
    const bytes = await historyBytesOf(node);
    if (bytes < this.#heldBytes * NEARLY) throw new Error(`the node has ${bytes} of its ${this.#heldBytes} bytes`);
    await node.kill();
    return times;
  }

  close(): void {
    clearInterval(this.#sampler);
    removeDirectory(this.#folder);
  }

  #start(): Promise<TortureNode> {
    const options = ['--data', this.#data, '--history-memory', `${this.#memoryBytes / MIB}MiB`];
    return TortureNode.start({ place: loopbackPlace('n1'), options, release: this.#release, isVerbose: false });
  }

  async #publishSome(node: TortureNode): Promise<void> {
    const length = Math.min(REQUEST.messagesMax, Math.floor(REQUEST.bytesMax / this.#load.bytes));
    const publish = () =>
      call(node, '/v1/publish', { messages: Array.from({ length }, () => this.#messageOf(this.#sent++)) });
    await Promise.all(Array.from({ length: REQUEST.atOnce }, publish));
  }

  #messageOf(number: number): { readonly channel: string; readonly data: string } {
    const { channels, bytes } = this.#load;
    return { channel: `room:${number % channels}`, data: `${number}`.padEnd(bytes, '.') };
  }

  #sample(): number {
    const bytes = directoryBytes(this.#data);
    this.#peakBytes = Math.max(this.#peakBytes, bytes);
    return bytes;
  }
}

async function measure(load: Load, { memory, runs }: Options, release: string | undefined) {
  const trial = new Trial(load, memory * MIB, release);
  try {
    const startFactor = await trial.fillAndKill();
    const starts = [];
    for (let i = 0; i < runs; i++) starts.push(await trial.restart());
    return {
      title: `${load.title}${release === undefined ? '' : ', earlier release'}`,
      seconds: starts.map(({ seconds }) => seconds),
      cpuSeconds: starts.map(({ cpuSeconds }) => cpuSeconds),
      startFactor,
      peakFactor: trial.peakFactor,
    };
  } finally {
    trial.close();
  }
}

type Row = Awaited<ReturnType<typeof measure>> & { readonly origin: string };

function pageOf(rows: readonly Row[]): string {
  const head = ['history', 'seconds until it serves', 'CPU seconds', 'directory at the start', 'largest directory'];
  const cells = rows.map((row) => [
    row.title,
    printedRuns(row.seconds),
    printedRuns(row.cpuSeconds),
    row.startFactor,
    row.peakFactor,
  ]);
  return `# A start with a full history

The files are in the page cache. Directories are factors of \`--history-memory\`. The goals are at most ${READY_GOAL_S} s, and a factor of at most ${DIRECTORY_GOAL_FACTOR}.

${table(head, cells)}

${[...new Set(rows.map(({ origin }) => origin))].join('; ')}`;
}

const names = Object.keys(LOADS);
const command = benchmark(
  'bench -- restart',
  'Measures the start of a node with a full history, and the size of its directory.',
)
  .option('--case <NAMES>', `some of ${names.join(', ')}`, oneOrMore(names), names)
  .option('--runs <N>', 'starts in each case', wholeNumber(1), 3)
  .option('--memory <MiB>', '--history-memory of the node', wholeNumber(16, 1_024), 256)
  .option('--release <DIR>', 'also measure the earlier release that is built in this folder');

await run<Options>(command, async (options) => {
  const files = new ResultFiles('restart', options);
  let rows = files.load<{ rows: Row[] }>()?.rows ?? [];
  const releases = options.release === undefined ? [undefined] : [undefined, resolve(options.release)];
  const progress = new Progress(options.case.length * releases.length);
  let isFine = true;
  for (const name of options.case) {
    for (const release of releases) {
      progress.show(name);
      const row = { ...(await measure(LOADS[name]!, options, release)), origin: originOf(command) };
      progress.done(`${row.title}: ${printedRuns(row.seconds)} s, a factor of ${printed(row.peakFactor)}`);
      rows = [...rows.filter(({ title }) => title !== row.title), row];
      files.save({ rows }, { page: pageOf(rows) });
      if (release === undefined)
        isFine &&= median(row.seconds) <= READY_GOAL_S && row.peakFactor <= DIRECTORY_GOAL_FACTOR;
    }
  }
  console.log(`${pageOf(rows)}\n\n${isFine ? '' : 'A goal was missed.\n'}written to ${files.pageFile}`);
  return isFine;
});
