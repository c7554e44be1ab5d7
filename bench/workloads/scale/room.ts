/** One channel with many readers. They run in several processes, because each may only open so many files. */
import type { ClusterInfo } from '../../../lib/core/cluster/cluster-info.js';
import type { Figure } from '../../harness/figures.js';
import type { Remote } from '../../harness/remote.js';
import { sum } from '../../harness/stats.js';
import { until, viewOf } from '../../torture/harness/cluster.js';
import { checkOpenFiles } from '../idle.js';
import type { ScaleBed } from './bed.js';
import type { RoomReaders, RoomSetup, Tally } from './room-readers.js';

export const ROOM_CHANNEL = 'room';
const READERS_PER_PROCESS = 10_000;
const TIMEOUT_MS = 120_000;

export class Room {
  readonly #bed: ScaleBed;
  readonly #size: number;
  readonly #groups: Remote<RoomReaders>[] = [];
  #published = 0;

  private constructor(bed: ScaleBed, size: number) {
    this.#bed = bed;
    this.#size = size;
  }

  /** Resolves when all readers have subscribed. They first connect to `urls`. */
  static async fill(bed: ScaleBed, size: number, who: 'users' | 'anonymous', urls = bed.cluster.urls): Promise<Room> {
    checkOpenFiles(Math.min(size, READERS_PER_PROCESS));
    const room = new Room(bed, size);
    for (let first = 0; first < size; first += READERS_PER_PROCESS) {
      const count = Math.min(READERS_PER_PROCESS, size - first);
      const userPrefix = who === 'users' ? `user${first}-` : '';
      const setup: RoomSetup = { channel: ROOM_CHANNEL, urls, count, userPrefix };
      const remote = await bed.startRemote<RoomReaders>(new URL('room-readers.js', import.meta.url), setup);
      room.#groups.push(remote.object);
    }
    await Promise.all(room.#groups.map((group) => group.connect()));
    return room;
  }

  /** Publishes this many messages in one request. Resolves when every reader has got them. */
  async publish(count = 1): Promise<void> {
    const messages = Array.from({ length: count }, () => ({ channel: ROOM_CHANNEL, data: this.#published++ }));
    await this.#bed.call('POST', '/v1/publish', { messages });
    const expected = this.#published * this.#size;
    await until('all readers get the message', TIMEOUT_MS, async () => (await this.count('delivered')) >= expected);
  }

  async leave(): Promise<void> {
    await Promise.all(this.#groups.map((group) => group.leave()));
  }

  async count(what: keyof Tally): Promise<number> {
    return sum(await Promise.all(this.#groups.map(async (group) => (await group.tally())[what])));
  }

  /** The clients of each node, by its own count. */
  clientsPerNode(): Promise<number[]> {
    const own = (view?: ClusterInfo) => view?.nodes.find(({ id }) => id === view.self)?.connections ?? Number.NaN;
    return Promise.all(this.#bed.cluster.urls.map(async (url) => own(await viewOf(url))));
  }

  async figures(): Promise<Figure[]> {
    return [
      { name: 'messages lost or repeated', value: await this.count('faults'), goalMax: 0 },
      { name: 'connections refused', value: await this.count('refused'), goalMax: 0 },
    ];
  }
}
