/** The clients of a run: readers of rooms over every transport, publishers of every kind, users with channels of their own. */
import type { ClusterInfo } from '../../lib/core/cluster/cluster-info.js';
import { createToken } from '../../lib/index.js';
import { slotOf } from '../../lib/wire/slot.js';
import type { SeededRandom } from '../../test/sim/world-random.js';
import type { Remote } from '../harness/remote.js';
import { PUBLISHER_KINDS, type PublisherPlan, type ReaderPlan, type Secrets, TRANSPORTS } from './clients/plan.js';
import type { ClientProcess } from './clients/process.js';
import { until } from './harness/cluster.js';
import type { TortureTestbed } from './harness/testbed.js';

const READERS_PER_PROCESS = 1_000;
const MOVE_HOME_TIMEOUT_MS = 90_000;

/** Names of channels. */
export function rooms(count: number): string[] {
  return Array.from({ length: count }, (_, i) => `room:${i + 1}`);
}

/**
 * Every second reader uses the library as apps do; the others take turns with the remaining transports. Some readers with the
 * library also read a channel of their own, as a user.
 */
export function mixedReaders(count: number, channels: readonly string[], random: SeededRandom): ReaderPlan[] {
  return Array.from({ length: count }, (_, i): ReaderPlan => {
    const client = `r${i + 1}`;
    const transport = i % 2 === 0 ? 'library' : TRANSPORTS[1 + ((i >> 1) % (TRANSPORTS.length - 1))]!;
    // these transports resume from the position of a single channel
    const needsSingle = transport === 'poll' || transport === 'ndjson';
    const chosen = random.shuffled(channels).slice(0, needsSingle ? 1 : 1 + random.below(2));
    const isUser = transport.startsWith('library') && random.chance(0.5);
    return { client, transport, user: isUser ? client : '', channels: chosen, relay: random.chance(0.25) };
  });
}

/** Each publishes to a quarter of the channels. `perSecond`: messages of all of them together. */
export function mixedPublishers(
  count: number,
  perSecond: number,
  channels: readonly string[],
  random: SeededRandom,
): PublisherPlan[] {
  return Array.from({ length: count }, (_, i): PublisherPlan => {
    const via = PUBLISHER_KINDS[i % PUBLISHER_KINDS.length]!;
    const chosen = random.shuffled(channels).slice(0, Math.max(1, Math.ceil(channels.length / 4)));
    return { name: `p${i + 1}`, via, channels: chosen, perSecond: perSecond / count, channelOrder: 'random' };
  });
}

/** Deals the items to the groups in turn, like cards. */
export function splitEvenly<T>(items: readonly T[], groupCount: number): T[][] {
  return Array.from({ length: groupCount }, (_, group) => items.filter((_item, i) => i % groupCount === group));
}

/** Users who each read their own channel with the client library, and one publisher that sends to these channels in turn. */
export class Users {
  readonly names: readonly string[];
  /** The publisher's process. */
  readonly publisher: Remote<ClientProcess>;
  readonly #testbed: TortureTestbed;

  private constructor(testbed: TortureTestbed, names: readonly string[], publisher: Remote<ClientProcess>) {
    this.#testbed = testbed;
    this.names = names;
    this.publisher = publisher;
  }

  /**
   * `perSecond`: messages to all users together. `urls`: needed if clients reach the nodes through other addresses, such as a
   * proxy's. With `secrets`, `via` must be `http`, because only such publishers send the API key.
   */
  static async connect(
    testbed: TortureTestbed,
    count: number,
    perSecond: number,
    {
      urls = testbed.cluster.urls,
      via = 'publisher',
      secrets,
    }: { urls?: readonly string[]; via?: PublisherPlan['via']; secrets?: Secrets | undefined } = {},
  ): Promise<Users> {
    const names = Array.from({ length: count }, (_, i) => `u${i + 1}`);
    const readers = await Promise.all(
      names.map(async (user): Promise<ReaderPlan> => {
        const token =
          secrets && (await createToken({ user, secret: secrets.tokenSecret, channels: ['*'], expires: '1d' }));
        return { client: user, transport: 'library', user, channels: [], relay: false, token };
      }),
    );
    // at least two processes, so that a busy one does not delay all users
    const groups = Math.max(2, Math.ceil(count / READERS_PER_PROCESS));
    for (const [i, group] of splitEvenly(readers, groups).entries())
      await testbed.addClients({ name: `users${i + 1}`, readers: group, urls });
    const channels = names.map((name) => `@${name}`);
    const plan = {
      name: 'p1',
      via,
      channels,
      perSecond,
      channelOrder: 'round-robin',
      apiKey: secrets?.apiKey,
    } as const;
    return new Users(testbed, names, await testbed.addClients({ name: 'publisher', publishers: [plan], urls }));
  }

  /** The id of the node that each user is connected to, '' for none. */
  async nodesByUser(): Promise<Map<string, string>> {
    return new Map((await Promise.all(this.#testbed.clients.map((clients) => clients.connectedNodes()))).flat());
  }

  /** The id of the node that should serve each user, according to this view's table: the owner of the user's channel. */
  homes(view: ClusterInfo): Map<string, string> {
    return new Map(this.names.map((name) => [name, view.nodes[view.owners[slotOf(`@${name}`, view.slots)]!]!.id]));
  }

  /** Waits until every user is connected to its home. Returns how many are not home by the timeout. */
  async untilHome(view: ClusterInfo): Promise<number> {
    const homes = this.homes(view);
    let notHome = 0;
    const allAreHome = async () => {
      const nodes = await this.nodesByUser();
      notHome = this.names.filter((name) => nodes.get(name) !== homes.get(name)).length;
      return notHome === 0;
    };
    await until('all users are at home', MOVE_HOME_TIMEOUT_MS, allAreHome).catch(() => {});
    return notHome;
  }
}
