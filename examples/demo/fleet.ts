/** The nodes of the demo: real processes on this machine, started, drained and killed by the user or according to the load. */
import { CommandError } from '../../lib/cli/failure.js';
import type { ScaledNodes } from '../../lib/cli/scaler.js';
import { devCommand, killAll, type NodeProcess, startNodeProcess } from '../../lib/cli/start/processes.js';
import { nodeName } from '../../lib/console/cluster.js';
import { colourIndex } from './page/palette.js';
import type { NodeStatus, PulseNode } from './page/pulse.js';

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

  constructor(settings: FleetSettings) {
    this.#settings = settings;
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
    return this.#members.find((member) => member.process.url === url)?.number ?? 0;
  }

  removeOne(): Promise<unknown> {
    const last = this.#members.findLast(({ status }) => status === 'serving')!;
    this.#drain(last);
    return last.process.exited;
  }

  async start(): Promise<PulseNode> {
    const number = this.#nextNumber();
    const process = await this.#launch(this.#settings.port === 0 ? 0 : this.#settings.port + number - 1);
    const member: Member = { number, process, status: 'serving' };
    this.#members.push(member);
    void process.exited.then((exit) => {
      member.status = member.status === 'draining' && exit === 0 ? 'left' : 'killed';
      this.#settings.onChange(describe(member), exit);
    });
    this.#settings.onChange(describe(member));
    return describe(member);
  }

  /** @throws Error if the node is not serving, or is one of the last two */
  drain(number: number): void {
    this.#drain(this.#removable(number));
  }

  /** @throws Error if the node is not serving, or is one of the last two */
  checkRemovable(number: number): PulseNode {
    return describe(this.#removable(number));
  }

  /** @throws Error if the node is not serving, or is one of the last two */
  kill(number: number): void {
    this.#removable(number).process.kill('SIGKILL');
  }

  stop(): void {
    killAll(this.#members.map((member) => member.process));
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
    if (member?.status !== 'serving') throw new Error('this node is not serving');
    if (this.#members.filter(({ status }) => status === 'serving').length <= 2) {
      throw new Error('the last two nodes must stay, because each message has two copies');
    }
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
