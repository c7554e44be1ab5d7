/**
 * `halod cluster N`: starts N node processes on this machine that form one cluster, for development. With `--min` and
 * `--max` their number follows the load.
 */

import type { NodeOptions } from '../../config/options.js';
import { resolveOptions } from '../../config/resolve.js';
import { CommandError, EXIT, UsageError } from '../failure.js';
import { colour, formatTable, logTime, note, noteColour, printJson, printLine, rightAligned } from '../output.js';
import { type ScaledNodes, Scaler } from '../scaler.js';
import { nodeColour } from '../status.js';
import { onHangup } from './hangup.js';
import { describeExit, devCommand, killAll, type NodeProcess, startNodeProcess } from './processes.js';
import { addOneCommand, addOneHints } from './start-command.js';

type ClusterOptions = Readonly<Record<string, string | number | true>>;

const NODES_DEFAULT = 3;
const FLAGS_PASSED_TO_NODES = ['copies', 'acks', 'slots', 'history', 'assets', 'target-clients', 'target-cpu'];

interface NodeCountRange {
  readonly min: number;
  readonly max: number;
}

export async function runCluster(count: number | undefined, options: ClusterOptions): Promise<void> {
  const json = options['json'] === true;
  const flags = flagsForNodes(options).set('port', String(options['port']));
  const { options: nodeOptions } = await resolveOptions({ launcher: 'dev', flags, environment: process.env });
  const scaling = scalingRangeOf(options, nodeOptions);
  const nodes = new LocalNodes(options);
  const signalled = stopOnSignals(nodes, json);
  let initialCount = count ?? scaling?.min ?? NODES_DEFAULT;
  if (scaling !== null) initialCount = Math.min(scaling.max, Math.max(scaling.min, initialCount));
  try {
    for (let i = 0; i < initialCount && !nodes.isStopping; i++) await nodes.start();
  } catch (error) {
    // if one node cannot start, stop the others too, so that this process can end
    nodes.markStopping();
    killAll(nodes.processes, 'SIGKILL');
    throw error;
  }
  onHangup(() => killAll(nodes.processes, 'SIGHUP'));
  if (!json && !nodes.isStopping) printWelcome(nodes.processes, nodeOptions, scaling);
  if (scaling !== null && !nodes.isStopping) {
    const scaler = new Scaler(nodes, {
      ...scaling,
      apiKey: nodeOptions.apiKey[0],
      onDecision(from, to, why) {
        if (json) printJson({ event: 'scale', from, to, why, time: logTime() });
        else note(`${from} → ${to} nodes: ${why}`);
      },
      onError: note,
    });
    scaler.run();
    await signalled;
    scaler.stop();
  }
  const exits = await Promise.all(nodes.processes.map((node) => node.exited));
  if (nodes.isStopping || exits.every((exit) => exit === EXIT.done)) return;
  throw new CommandError('node-failed', 'some nodes failed or were killed');
}

/** Returns null if the number of nodes is fixed. */
function scalingRangeOf({ min, max }: ClusterOptions, { copies }: NodeOptions): NodeCountRange | null {
  if (min === undefined && max === undefined) return null;
  if (max === undefined) throw new UsageError('--min needs --max, the maximum number of nodes');
  const minimum = Number(min ?? Math.min(Number(max), copies));
  if (minimum > Number(max)) throw new UsageError('--min must not exceed --max');
  return { min: minimum, max: Number(max) };
}

class LocalNodes implements ScaledNodes {
  readonly #options: ClusterOptions;
  /** By index, which is the offset from the first port. The index of a node that has ended is used again. */
  readonly #nodes = new Map<number, NodeProcess>();
  readonly #starting = new Set<number>();
  readonly #leaving = new Set<NodeProcess>();
  #isStopping = false;

  constructor(options: ClusterOptions) {
    this.#options = options;
  }

  get isStopping(): boolean {
    return this.#isStopping;
  }

  markStopping(): void {
    this.#isStopping = true;
  }

  get processes(): NodeProcess[] {
    return [...this.#nodes.values()];
  }

  serving(): string[] {
    return this.processes.filter((node) => node.running() && !this.#leaving.has(node)).map((node) => node.url);
  }

  async start(): Promise<void> {
    let index = 0;
    while (this.#starting.has(index) || this.#nodes.get(index)?.running()) index++;
    this.#starting.add(index);
    try {
      this.#nodes.set(index, await this.#startNode(index));
    } finally {
      this.#starting.delete(index);
    }
  }

  async removeOne(): Promise<void> {
    const staying = [...this.#nodes].filter(([, node]) => node.running() && !this.#leaving.has(node));
    // remove the node with the highest index, so that the first ports stay in use
    const [, node] = staying.reduce((a, b) => (a[0] > b[0] ? a : b));
    this.#leaving.add(node);
    node.kill('SIGTERM');
    await node.exited;
    this.#leaving.delete(node);
  }

  async #startNode(index: number): Promise<NodeProcess> {
    const { json, port } = this.#options;
    const firstPort = Number(port);
    const label = `node ${index + 1}`;
    const seeds = this.serving().flatMap((url) => ['--seed', url]);
    const shared = [...flagsForNodes(this.#options)].flatMap(([name, value]) => [`--${name}`, value]);
    const own = ['--port', String(firstPort === 0 ? 0 : firstPort + index)];
    const node = await startNodeProcess(devCommand([...own, ...seeds, ...shared]), {
      onEvent: (event) => {
        if (json) printJson({ ...event, node: index + 1 });
      },
      onLog: (line) => note(`${noteColour('dim', label)} ${line}`),
    });
    // the shutdown began while this node started
    if (this.isStopping) node.kill('SIGKILL');
    void node.exited.then((exit) => {
      if (!json && !this.isStopping && exit !== EXIT.done) note(`${label} (${node.url}) ${describeExit(exit)}`);
    });
    return node;
  }
}

function flagsForNodes(options: ClusterOptions): Map<string, string> {
  const given = FLAGS_PASSED_TO_NODES.flatMap((name): [string, string][] => {
    const camelCase = name.replace(/-(\w)/g, (_, letter: string) => letter.toUpperCase());
    const value = options[camelCase];
    return value === undefined ? [] : [[name, String(value)]];
  });
  return new Map([['preset', 'local'], ...given]);
}

function printWelcome(nodes: readonly NodeProcess[], options: NodeOptions, scaling: NodeCountRange | null): void {
  const rows = nodes.map(({ id, url, pid }, i) => [colour(nodeColour(i), id), url, `${url}/console`, String(pid)]);
  for (const line of formatTable(['node', 'url', 'console', ...rightAligned('pid')], rows)) printLine(line);
  printLine();
  if (scaling === null) {
    printLine(`Add one      ${addOneCommand(options, nodes[0]!.url, 'dev')}`);
    for (const hint of addOneHints(options)) printLine(`             ${hint}`);
  } else printLine(`Scales       with the load, from ${scaling.min} to ${scaling.max} nodes`);
  printLine(`Look at it   halod status --node ${nodes[0]!.url}`);
  printLine(`Kill one     ${process.platform === 'win32' ? 'taskkill /f /pid' : 'kill -9'} ${nodes.at(-1)!.pid}`);
  printLine('Stop all     Ctrl-C');
}

/** The first Ctrl-C or SIGTERM stops all nodes without a handover, and resolves the promise. A second one kills them. */
function stopOnSignals(nodes: LocalNodes, json: boolean): Promise<void> {
  return new Promise((resolve) => {
    const stop = (): void => {
      if (nodes.isStopping) {
        killAll(nodes.processes, 'SIGKILL');
        process.exit(EXIT.failed);
      }
      nodes.markStopping();
      if (!json) note('stopping; press Ctrl-C again to stop at once');
      // No node will be left to take over slots, so send SIGTERM twice: then nodes exit without a handover. Wait in between,
      // because two signals at the same time may arrive as one.
      killAll(nodes.processes, 'SIGTERM');
      setTimeout(() => killAll(nodes.processes, 'SIGTERM'), 200).unref();
      resolve();
    };
    process.on('SIGINT', stop);
    process.on('SIGTERM', stop);
  });
}
