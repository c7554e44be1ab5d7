/** The nodes of the demo: real processes on this machine, started, drained and killed by the user or according to the load. */
import { setTimeout as pause } from 'node:timers/promises';
import { CommandError } from '../../lib/cli/failure.js';
import { call, getCluster } from '../../lib/cli/request.js';
import type { ScaledNodes } from '../../lib/cli/scaler.js';
import { devCommand, killAll, type NodeProcess, startNodeProcess } from '../../lib/cli/start/processes.js';
import { nodeName } from '../../lib/console/cluster.js';
import { colourIndex } from './page/palette.js';
import { GONE_SHOWN_MS, NODES_MAX, type NodeStatus, type PulseNode, REMOVAL_RULE, SERVING_MIN } from './page/pulse.js';

const FORGET_RETRY_MS = 1_000;

interface Member {
  readonly number: number;
  readonly process: NodeProcess;
  status: NodeStatus;
}

export interface FleetSettings {
  /** Port of the first node; the others use the next ones. If a port is taken, the system picks a free one. */
  readonly port: number;
  readonly options: readonly string[];
  /** `exit`: the exit code or signal, if the process has ended. */
  readonly onChange: (node: PulseNode, exit?: number | NodeJS.Signals) => void;
}

export class Fleet implements ScaledNodes {
  readonly #settings: FleetSettings;
  readonly #members: Member[] = [];
  #lastNumber = 0;
  #starting = 0;
  #minimum = 1;

  constructor(settings: FleetSettings) {
    this.#settings = settings;
  }

  /** The scaler keeps at least this many nodes, whatever the load. */
  get minimum(): number {
    return this.#minimum;
  }

  /** The nodes that do not serve yet, including those that the scaler is about to start. */
  get starting(): number {
    return Math.max(this.#starting, this.#minimum - this.serving().length);
  }

  /** Raises the minimum, so that the scaler starts one node and keeps it. @throws Error if there are `NODES_MAX` nodes */
  add(): void {
    const nodes = this.serving().length + this.starting;
    if (nodes >= NODES_MAX) throw new Error(`The demo runs at most ${NODES_MAX} nodes.`);
    this.#minimum = nodes + 1;
  }

  /** From now on, the load alone decides on the number of nodes. */
  followLoad(): void {
    this.#minimum = 1;
  }

  nodes(): PulseNode[] {
    return this.#members.map(describe);
  }

  /** URLs of the nodes that can be reached. */
  urls(): string[] {
    return this.#members.filter(isUp).map((member) => member.process.url);
  }

  serving(): string[] {
    return this.#members.filter(({ status }) => status === 'serving').map((member) => member.process.url);
  }

  /** The number of the node with this URL; 0 if there is none. */
  numberOf(url: string): number {
    return this.#members.findLast((member) => member.process.url === url)?.number ?? 0;
  }

  removeOne(): Promise<unknown> {
    const last = this.#members.findLast(({ status }) => status === 'serving')!;
    this.#drain(last);
    return last.process.exited;
  }

  async start(): Promise<PulseNode> {
    const number = this.#nextNumber();
    const port = this.#settings.port === 0 ? 0 : this.#settings.port + number - 1;
    this.#starting++;
    const process = await this.#launch(port).finally(() => this.#starting--);
    const member: Member = { number, process, status: 'serving' };
    this.#members.push(member);
    void process.exited.then((exit) => {
      member.status = exit === 0 ? 'left' : 'killed';
      this.#settings.onChange(describe(member), exit);
      if (member.status === 'killed') void this.#forget(process.id);
    });
    this.#settings.onChange(describe(member));
    return describe(member);
  }

  /** @throws Error if the node is not serving, or is one of the last two */
  drain(number: number): void {
    this.#drain(this.#removable(number));
    this.#lowerMinimum();
  }

  /** @throws Error if the node is not serving, or is one of the last two */
  checkRemovable(number: number): PulseNode {
    return describe(this.#removable(number));
  }

  /** @throws Error if the node is not serving, or is one of the last two */
  kill(number: number): void {
    this.#removable(number).process.kill('SIGKILL');
    this.#lowerMinimum();
  }

  stop(): void {
    killAll(this.#members.map((member) => member.process));
  }

  #lowerMinimum(): void {
    this.#minimum = Math.max(1, this.#minimum - 1);
  }

  /**
   * Does what `halod forget` does, once the page no longer shows the node. The cluster cannot know that the node will never
   * return, so it would list it as failed for 15 minutes, and could not shrink to one node.
   */
  async #forget(id: string): Promise<void> {
    await pause(GONE_SHOWN_MS);
    for (let [node] = this.serving(); node !== undefined; [node] = this.serving()) {
      try {
        if (!(await getCluster({ node })).nodes.some((member) => member.id === id)) return;
        await call({ node }, '/v1/forget', { nodes: [id] });
      } catch {
        // the failure has not been noticed yet, or this node has just ended too
      }
      await pause(FORGET_RETRY_MS);
    }
  }

  /** Skips numbers that would give two running nodes the same colour. */
  #nextNumber(): number {
    const taken = new Set(this.#members.filter(isUp).map((member) => colourIndex(member.number)));
    do this.#lastNumber++;
    while (taken.has(colourIndex(this.#lastNumber)));
    return this.#lastNumber;
  }

  #drain(member: Member): void {
    member.status = 'draining';
    member.process.kill('SIGTERM');
    this.#settings.onChange(describe(member));
  }

  #removable(number: number): Member {
    const member = this.#members.find((candidate) => candidate.number === number);
    if (member?.status !== 'serving') throw new Error('This node is no longer serving.');
    if (this.serving().length <= SERVING_MIN) throw new Error(REMOVAL_RULE);
    return member;
  }

  async #launch(port: number): Promise<NodeProcess> {
    const seeds = this.urls().flatMap((url) => ['--seed', url]);
    const options = [...seeds, ...this.#settings.options];
    try {
      return await startNodeProcess(devCommand(['--port', String(port), ...options]));
    } catch (error) {
      if (!(error instanceof CommandError) || port === 0 || !error.message.includes('already in use')) throw error;
      return await startNodeProcess(devCommand(['--port', '0', ...options]));
    }
  }
}

function isUp({ status }: Member): boolean {
  return status === 'serving' || status === 'draining';
}

function describe({ number, process, status }: Member): PulseNode {
  return { number, id: process.id, name: nodeName(process.id), url: process.url, pid: process.pid, status };
}
