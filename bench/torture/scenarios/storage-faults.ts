/**
 * Faults of disks, of power, of clocks and of zones, and the slips and restores of an operator. The model only learns which nodes were away,
 * so it expects every acknowledged write afterwards. The exceptions are `restore-all` and `lost-tails`, which go back in time.
 */
import { execFile } from 'node:child_process';
import { join } from 'node:path';
import { setTimeout as pause } from 'node:timers/promises';
import { promisify } from 'node:util';
import { MAIN } from '../../../lib/cli/start/processes.js';
import { CHANNELS_DEFAULTS } from '../../../lib/core/log/options.js';
import type { SeededRandom } from '../../../test/sim/world-random.js';
import type { Figure } from '../../harness/figures.js';
import { type TortureCluster, until } from '../harness/cluster.js';
import { type TortureDisk, USUAL_DELAYS } from '../harness/disk.js';
import type { JudgedUsers } from '../harness/judged-users.js';
import { type Machines, ZONES } from '../harness/machines.js';
import type { TortureNode } from '../harness/node-process.js';
import { type NemesisFault, seconds, untilCopied } from './nemesis.js';

const STOP_TIMEOUT_MS = 30_000;
const COMMAND_TIMEOUT_MS = 60_000;
/** Room for the messages that a node has missed, and far less than its history. */
const LITTLE_ROOM_BYTES = 4 * 2 ** 20;
/** A node that has started must stay up for this long to count as running. */
const STAYS_UP_MS = 2_000;
/** An fsync that hangs must show in the metrics after this time. */
const HANG_SEEN_MS = 5_000;
/** With `--fsync always`, a node stops after an fsync of 8 s (docs/storage.md). It outlasts a short hang, but not a long one. */
const HANG_MS = { short: 7_000, long: 40_000 } as const;
/** With `--fsync second`, what is older than this is on the disk. */
const SYNCED_MS = 2_500;
const CLOCK_STEPS_MS = [-300_000, -3_000, 3_000, 300_000];
const SHORTER_RETENTION = [
  ['--history', '1'],
  ['--history-age', '1s'],
  ['--channels', '{"*":{"history":1}}'],
] as const;

export class StorageFaults {
  /** Broken promises that the model cannot see. */
  readonly failures: string[] = [];
  readonly #cluster: TortureCluster;
  readonly #machines: Machines;
  readonly #users: JudgedUsers;
  readonly #random: SeededRandom;
  readonly #backup: string;
  #lostBytes = 0;

  constructor(cluster: TortureCluster, machines: Machines, users: JudgedUsers, random: SeededRandom) {
    this.#cluster = cluster;
    this.#machines = machines;
    this.#users = users;
    this.#random = random;
    this.#backup = join(machines.folder, 'history.backup');
  }

  get canFill(): boolean {
    return this.#cluster.live.every((node) => this.#diskOf(node).isMounted);
  }

  get faults(): NemesisFault[] {
    const injections = {
      'full-disk': () => this.#fullDisk(),
      'slow-disk': () => this.#slowDisk(),
      'hung-fsync': () => this.#hungFsync(),
      'power-of-one': () => this.#losePower([this.#anyNode()]),
      'power-of-all': () => this.#losePowerOfAll(),
      'lost-tails': () => this.#loseTails(),
      clock: () => this.#stepClocks(),
      'restore-one': () => this.#restoreOne(),
      'restore-all': () => this.#restoreAll(),
      'lost-zone': () => this.#loseZone(),
      'other-options': () => this.#otherOptions(),
    };
    return Object.entries(injections).map(([name, inject]) => ({
      name,
      isPossible: () => name !== 'full-disk' || this.canFill,
      inject: () => untilCopied(this.#cluster).then(inject),
    }));
  }

  get figures(): Figure[] {
    return [{ name: 'bytes that power failures cut from journals', value: this.#lostBytes }];
  }

  /** The node stops, is started on the full disk, and must then run with little free space. */
  async #fullDisk(): Promise<string> {
    const node = this.#anyNode();
    const disk = this.#diskOf(node);
    const expect = (isKept: boolean, what: string) => isKept || this.failures.push(`full-disk: ${node.name} ${what}`);
    await this.#whileDown([node], async () => {
      const code = await this.#fillUntilEnded(node);
      expect(code === 1, `ended with ${code}`);
      this.#machines.hasBallast = false;
      // the node joins and dies again, so the others never know for long that it is down
      const endJoins = this.#users.onOutage('unsettled', [node.name]);
      const before = disk.files;
      // it may start, but has to stop as soon as it gets a message
      const started = await this.#restart(node).catch((error: Error) => {
        expect(error.message.includes('exited with code 1'), `did not start: ${error.message}`);
      });
      if (started !== undefined) {
        await Promise.race([started.exited, pause(STAYS_UP_MS)]);
        await started.kill();
      }
      // with the room of its reserve it may store messages and snapshots; only a kill may leave an unfinished one
      const wasKilled = started !== undefined && (await started.exited) !== 1;
      const added = disk.files.filter((name) => !before.includes(name) && !/^history-\d+\.log$/.test(name));
      expect(wasKilled || added.length === 0, `left ${added} behind`);
      disk.free(LITTLE_ROOM_BYTES);
      const cramped = await this.#restart(node).catch(() => undefined);
      await pause(STAYS_UP_MS);
      expect(cramped?.isLive === true, `needs more than ${LITTLE_ROOM_BYTES} free bytes to start`);
      disk.free();
      this.#machines.hasBallast = true;
      if (!cramped?.isLive) await this.#restart(node);
      await endJoins();
    });
    return `full disk of ${node.name}`;
  }

  async #slowDisk(): Promise<string> {
    const node = this.#anyNode();
    const delayMs = this.#random.between(20, 400);
    const endOutage = this.#users.onOutage('stalled', [node.name]);
    this.#diskOf(node).setDelays({ writeMs: delayMs, syncMs: delayMs });
    await pause(this.#random.between(3_000, 8_000));
    this.#diskOf(node).setDelays(USUAL_DELAYS);
    await endOutage();
    return `slow disk of ${node.name}: ${Math.round(delayMs)} ms for each write and fsync`;
  }

  /** With `--fsync second`, the cluster is judged as one without a fault. */
  async #hungFsync(): Promise<string> {
    const node = this.#anyNode();
    const { fsync } = this.#machines;
    const syncMs = fsync === 'always' && this.#random.chance(0.5) ? HANG_MS.long : HANG_MS.short;
    const endOutage = fsync === 'always' ? this.#users.onOutage('unreachable', [node.name]) : undefined;
    this.#diskOf(node).setDelays({ ...USUAL_DELAYS, syncMs });
    // so that the node has something to sync
    const published = this.#users.publishUntilAcknowledged([node]);
    await pause(HANG_SEEN_MS);
    this.#diskOf(node).setDelays(USUAL_DELAYS);
    const metrics = await (await fetch(`${node.url}/metrics`)).text();
    const shown = /^halod_disk_sync_seconds (\S+)/m.exec(metrics)?.[1] ?? `missing in ${metrics.slice(0, 200)}`;
    if (!(Number(shown) > 1)) this.failures.push(`hung-fsync: the metric of ${node.name} is ${shown}`);
    if (syncMs === HANG_MS.long) {
      await until(`${node.name} stops while its fsync hangs`, STOP_TIMEOUT_MS, () => !node.isLive);
      await this.#restart(node);
    } else await pause(syncMs);
    await published;
    await endOutage?.();
    return `an fsync of ${node.name} hangs for ${seconds(syncMs)} with --fsync ${fsync}`;
  }

  async #losePower(nodes: readonly TortureNode[], beforeRestart?: () => void): Promise<string> {
    const { fsync } = this.#machines;
    await this.#users.publishUntilAcknowledged(nodes);
    await this.#killAndRestart(nodes, () => {
      // a file may also end in the middle of a record
      for (const node of nodes) {
        const keptShare = this.#random.pick([0, 0, this.#random.next()]);
        this.#lostBytes += this.#diskOf(node).losePower(keptShare);
        if (keptShare > 0 && nodes.length > 1 && fsync !== 'always') this.#users.onDamage();
      }
      beforeRestart?.();
    });
    return `power failure of ${namesOf(nodes)} with --fsync ${fsync}`;
  }

  /** Only `--fsync always` covers this. The nodes come back with either setting, so the other faults meet both. */
  async #losePowerOfAll(): Promise<string> {
    const machines = this.#machines;
    await this.#useFsync('always');
    return this.#losePower(this.#cluster.live, () => {
      machines.fsync = this.#random.pick(['second', 'always'] as const);
    });
  }

  /** The power of all nodes fails while their disks are some seconds behind. */
  async #loseTails(): Promise<string> {
    await this.#useFsync('second');
    const nodes = this.#cluster.live;
    const endOutage = this.#users.onOutage(
      'down',
      nodes.map(({ name }) => name),
    );
    const from = performance.now();
    await pause(SYNCED_MS);
    for (const node of nodes) this.#diskOf(node).setDelays({ ...USUAL_DELAYS, syncMs: HANG_MS.long });
    // the nodes take a moment to see that
    await pause(1_000);
    const to = performance.now();
    await pause(this.#random.between(500, 2_000));
    await this.#killAndRestart(nodes, () => {
      for (const node of nodes) {
        this.#lostBytes += this.#diskOf(node).losePower(0);
        this.#diskOf(node).setDelays(USUAL_DELAYS);
      }
      this.#users.onRollback('journals', { from, to });
    });
    await endOutage();
    return `lost tails of all journals, ${namesOf(nodes)}`;
  }

  async #useFsync(fsync: Machines['fsync']): Promise<void> {
    if (this.#machines.fsync === fsync) return;
    const nodes = this.#cluster.live;
    await this.#killAndRestart(nodes, () => {
      for (const node of nodes) this.#diskOf(node).syncAll();
      this.#machines.fsync = fsync;
    });
    await untilCopied(this.#cluster);
  }

  /** The clocks of one node or of all step, and later step back. A node only follows its clock at a start, so it restarts each time. */
  async #stepClocks(): Promise<string> {
    const names = this.#random.pick([[this.#anyNode()], this.#cluster.live]).map(({ name }) => name);
    const stepMs = this.#random.pick(CLOCK_STEPS_MS);
    for (const aheadMs of [stepMs, 0]) {
      for (const name of names) this.#machines.setClock(name, aheadMs);
      await untilCopied(this.#cluster);
      await this.#killAndRestart(
        names.map((name) => this.#cluster.node(name)),
        () => undefined,
      );
    }
    return `the clocks of ${names.join(' ')} stepped by ${seconds(stepMs)}, and back`;
  }

  /** The backup is some seconds old, so it has much that was deleted or replaced since. */
  async #restoreOne(): Promise<string> {
    const node = this.#anyNode();
    if (!(await this.#backUp())) return 'no backup to restore';
    await pause(this.#random.between(1_000, 5_000));
    await this.#killAndRestart([node], async () => {
      this.#diskOf(node).empty();
      await this.#restoreInto(node);
      this.#users.onMerge();
    });
    return `restore into the emptied ${node.name}`;
  }

  async #restoreAll(): Promise<string> {
    const nodes = this.#cluster.live;
    await this.#users.publishUntilAcknowledged(nodes);
    const backupAt = performance.now();
    await this.#whileDown(nodes, async () => {
      if (!(await this.#backUp())) return;
      const backup = { from: backupAt, to: performance.now() };
      // readers get messages that the backup lacks
      await pause(this.#random.between(0, 3_000));
      await Promise.all(nodes.map((node) => node.kill()));
      for (const node of nodes) this.#diskOf(node).empty();
      // as docs/backups.md says to do if clients can connect: empty nodes that start first would serve an empty history
      await Promise.all(nodes.map((node) => this.#restoreInto(node)));
      this.#users.onRollback('backup', backup);
      await Promise.all(nodes.map((node) => this.#restart(node)));
    });
    return `restore of the whole cluster, ${namesOf(nodes)}`;
  }

  async #loseZone(): Promise<string> {
    const inZones = ZONES.map((zone) => this.#cluster.live.filter(({ name }) => this.#machines.of(name).zone === zone));
    // the loss of a single node is covered by other faults
    const nodes = this.#random.pick(inZones.filter(({ length }) => length > 1));
    const lost = this.#random.pick(['power', 'history', 'disks'] as const);
    if (lost === 'power') return `lost zone: ${await this.#losePower(nodes)}`;
    await this.#users.publishUntilAcknowledged(nodes);
    await this.#killAndRestart(nodes, () => {
      for (const node of nodes) this.#diskOf(node).empty(...(lost === 'history' ? ['identity.key'] : []));
    });
    const forgotten = await this.#forgetUnreplaced(nodes);
    return `lost zone: ${namesOf(nodes)} with their ${lost}${forgotten > 0 ? `; forgot ${forgotten} old nodes` : ''}`;
  }

  /**
   * After the clocks have gone back, a new node may seem older than the lost one at its URL, and so does not replace it. The
   * cluster then recovers only when an operator follows its warning. Returns the number of forgotten nodes.
   */
  async #forgetUnreplaced(lost: readonly TortureNode[]): Promise<number> {
    const { nodes } = await this.#cluster.untilAgreed();
    const unreplaced = nodes.filter(({ state, replaced }) => state === 'failed' && !replaced);
    const ids = unreplaced.map(({ id }) => id).filter((id) => lost.some((node) => node.id === id));
    if (ids.length > 0) await halod(['forget', ...ids, '--node', this.#anyNode().url]);
    return ids.length;
  }

  /** While the node runs with the wrong options, the cluster is judged as one without a fault. */
  async #otherOptions(): Promise<string> {
    const node = this.#anyNode();
    const { name } = node;
    const options = this.#random.pick(SHORTER_RETENTION);
    await this.#users.publishUntilAcknowledged([node]);
    await this.#killAndRestart([node], () => undefined, options);
    await untilCopied(this.#cluster);
    const wrong = this.#cluster.node(name);
    await this.#users.publishUntilAcknowledged([wrong]);
    await pause(this.#random.between(1_000, 3_000));
    await this.#users.readNewest();
    await this.#killAndRestart([wrong], () => undefined);
    return `${name} ran with ${options.join(' ')}`;
  }

  /** The disk is filled again and again, because the node frees space when it compacts. Resolves with its exit code. */
  async #fillUntilEnded(node: TortureNode) {
    await until(`${node.name} stops on a full disk`, STOP_TIMEOUT_MS, () => {
      this.#diskOf(node).fill();
      return !node.isLive;
    });
    return node.exited;
  }

  async #backUp(): Promise<boolean> {
    // nodes that have lost their disks stay failed members for a while; the backup must still have everything
    const failed = (await this.#cluster.untilAgreed()).nodes.filter(({ state }) => state === 'failed');
    const partial = failed.length >= CHANNELS_DEFAULTS.acks ? ['--partial'] : [];
    try {
      await halod(['backup', this.#backup, '--node', this.#anyNode().url, ...partial]);
      return true;
    } catch (error) {
      this.failures.push(`backup: it failed although all nodes run: ${(error as Error).message}`);
      return false;
    }
  }

  #restoreInto(node: TortureNode): Promise<unknown> {
    const { data, environment } = this.#diskOf(node);
    return halod(['restore', this.#backup, '--data', data], environment);
  }

  /** All nodes die in the same moment. */
  #killAndRestart(nodes: readonly TortureNode[], between: () => unknown, options: readonly string[] = []) {
    return this.#whileDown(nodes, async () => {
      await Promise.all(nodes.map((node) => node.kill()));
      await between();
      await pause(this.#random.pick([0, this.#random.between(1_000, 5_000)]));
      await Promise.all(nodes.map((node) => this.#restart(node, options)));
    });
  }

  async #whileDown(nodes: readonly TortureNode[], act: () => Promise<void>): Promise<void> {
    const endOutage = this.#users.onOutage(
      'down',
      nodes.map(({ name }) => name),
    );
    await act();
    await endOutage();
  }

  /** On its old port, because clients cannot learn new addresses if all nodes were killed. */
  #restart({ name, process }: TortureNode, options: readonly string[] = []): Promise<TortureNode> {
    return this.#users.whileStarting(this.#cluster.start(name, ['--port', `${process.port}`, ...options]));
  }

  #anyNode(): TortureNode {
    return this.#random.pick(this.#cluster.live);
  }

  #diskOf({ name }: TortureNode): TortureDisk {
    return this.#machines.of(name).disk;
  }
}

function halod(args: readonly string[], environment: Readonly<Record<string, string>> = {}): Promise<unknown> {
  const env = { ...process.env, ...environment };
  return promisify(execFile)(process.execPath, [MAIN, ...args], { env, timeout: COMMAND_TIMEOUT_MS });
}

function namesOf(nodes: readonly TortureNode[]): string {
  return nodes.map(({ name }) => name).join(' ');
}
