/** Gives each node of a run a zone, a clock and a disk of its own, and keeps the disks busy, so that journals are compacted all the time. */
import { renameSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { directoryBytes } from '../../harness/directory-size.js';
import type { Figure } from '../../harness/figures.js';
import { removeDirectory, temporaryDirectory } from '../../harness/servers.js';
import type { TortureCluster } from './cluster.js';
import { TortureDisk } from './disk.js';

export const ZONES = ['east', 'west'] as const;
const DIRECTORY_FACTOR_MAX = 2.5;
/** Larger than the directory may get, so that an excess is measured and does not end the run. */
const DISK_FACTOR = 6;
const SAMPLE_INTERVAL_MS = 50;
/** About 1 MB a second. A channel keeps 1 MiB, so the ballast evicts nothing. */
const BALLAST = { channels: 8, data: '.'.repeat(50_000), intervalMs: 50, underWayMax: 8, timeoutMs: 3_000 } as const;
const CLOCK_PRELOAD = new URL('./clock-preload.js', import.meta.url).href;

interface Machine {
  readonly zone: string;
  readonly disk: TortureDisk;
}

export class Machines {
  /** For files of the run that are on no node's disk. */
  readonly folder = temporaryDirectory();
  /** `--fsync` of the nodes that start from now on. */
  fsync: 'second' | 'always' = 'second';
  hasBallast = true;
  readonly #cluster: TortureCluster;
  readonly #memoryBytes: number;
  readonly #byName = new Map<string, Machine>();
  readonly #timers: readonly NodeJS.Timeout[];
  readonly #ballast = { sent: 0, stored: 0, underWay: 0 };
  #directoryBytesMax = 0;

  /** Call it before the first node starts. */
  constructor(cluster: TortureCluster, memoryMiB: number, moreOptions: readonly string[]) {
    this.#cluster = cluster;
    this.#memoryBytes = memoryMiB * 2 ** 20;
    cluster.machineOf = (name) => {
      const { zone, disk } = this.of(name);
      const options = ['--data', disk.data, '--zone', zone, '--history-memory', `${memoryMiB}MiB`, ...moreOptions];
      if (this.fsync === 'always') options.push('--fsync', 'always');
      const NODE_OPTIONS = `${disk.environment.NODE_OPTIONS} --import=${CLOCK_PRELOAD}`;
      return { options, environment: { ...disk.environment, NODE_OPTIONS, TORTURE_CLOCK: this.#clockFile(name) } };
    };
    this.#timers = [
      setInterval(() => this.#measureDirectories(), SAMPLE_INTERVAL_MS),
      setInterval(() => void this.#publishBallast(), BALLAST.intervalMs),
    ];
  }

  get figures(): Figure[] {
    const ballastBytes = this.#ballast.stored * BALLAST.data.length;
    return [
      { name: 'ballast that was stored ÷ --history-memory', value: ballastBytes / this.#memoryBytes },
      {
        name: 'largest directory ÷ --history-memory',
        value: this.#directoryBytesMax / this.#memoryBytes,
        goalMax: DIRECTORY_FACTOR_MAX,
      },
    ];
  }

  /** New machines go to the zones in turn. */
  of(name: string): Machine {
    if (!this.#byName.has(name)) this.setClock(name, 0);
    const machine = this.#byName.get(name) ?? {
      zone: ZONES[this.#byName.size % ZONES.length]!,
      disk: new TortureDisk(join(this.folder, name), this.#memoryBytes * DISK_FACTOR),
    };
    this.#byName.set(name, machine);
    return machine;
  }

  /** From now on the machine's wall clock is ahead by this much. */
  setClock(name: string, aheadMs: number): void {
    const file = this.#clockFile(name);
    writeFileSync(`${file}.new`, String(aheadMs));
    renameSync(`${file}.new`, file);
  }

  #clockFile(name: string): string {
    return join(this.folder, `${name}.clock`);
  }

  /** Also ends the nodes, which cannot outlive their disks. */
  async close(): Promise<void> {
    for (const timer of this.#timers) clearInterval(timer);
    await Promise.all([...this.#cluster.nodes.values()].map((node) => node.kill()));
    for (const { disk } of this.#byName.values()) disk.close();
    removeDirectory(this.folder);
  }

  #measureDirectories(): void {
    const sizes = [...this.#byName.values()].map(({ disk }) => directoryBytes(disk.data));
    this.#directoryBytesMax = Math.max(this.#directoryBytesMax, ...sizes);
  }

  async #publishBallast(): Promise<void> {
    const [ballast, { live }] = [this.#ballast, this.#cluster];
    if (!this.hasBallast || live.length === 0 || ballast.underWay >= BALLAST.underWayMax) return;
    const number = ballast.sent++;
    ballast.underWay++;
    try {
      const response = await fetch(`${live[number % live.length]!.url}/v1/publish`, {
        method: 'POST',
        headers: { 'content-type': 'application/json' },
        body: JSON.stringify({ channel: `ballast:${number % BALLAST.channels}`, data: BALLAST.data }),
        signal: AbortSignal.timeout(BALLAST.timeoutMs),
      });
      await response.arrayBuffer();
      if (response.ok) ballast.stored++;
    } catch {
      // the node has a fault
    }
    ballast.underWay--;
  }
}
