/** What a page does in a room besides reading: presence, history, state, and changes to messages. */
import assert from 'node:assert/strict';
import type { Centrifuge } from 'centrifuge';
import { inTurn, newChannels, newName, range, stamped, times } from '../../harness/load.js';
import type { Contender, FeatureRow, MeasuredWork, Trial } from '../row.js';
import {
  bareRedis,
  centrifugeAt,
  centrifugos,
  forUsers,
  type NodeApp,
  nodes,
  pageAt,
  post,
  publishInApp,
  REDIS_FLOOR,
} from '../systems.js';
import { task } from '../tasks.js';

const CENTRIFUGO = 'Centrifugo + Redis';

/** A page that shows who is in a room. */
interface Member {
  /** `onChange` gets the number of members that the page shows. */
  join(room: string, onChange: (count: number) => void): unknown;
  leave(): void;
  list(): Promise<number>;
}

type Members = (trial: Trial) => Promise<Member[]>;

const ofHalod: Members = async (trial) => {
  const { urls } = await trial.use(nodes);
  return forUsers(trial.size, async (server) => {
    const page = pageAt(trial, urls[server]!);
    await page.ready();
    let room: ReturnType<typeof page.subscribe>;
    return {
      join: (name, onChange) =>
        (room = page.subscribe(name, { presence: true }).on('presence', ({ count }) => onChange(count))),
      leave: () => room.close(),
      list: async () => (await room.presence()).users.length,
    };
  });
};

function centrifugoMember(page: Centrifuge): Member {
  let room: ReturnType<Centrifuge['newSubscription']>;
  return {
    async join(name, onChange) {
      const shown = new Set<string>();
      room = page.newSubscription(name);
      room.on('join', ({ info }) => onChange(shown.add(info.client).size));
      room.on('leave', ({ info }) => shown.delete(info.client) && onChange(shown.size));
      room.subscribe();
      for (const client in (await room.presence()).clients) shown.add(client);
      onChange(shown.size);
    },
    leave: () => page.removeSubscription(room),
    list: async () => Object.keys((await room.presence()).clients).length,
  };
}

const ofCentrifugo: Members = async (trial) => {
  const { urls } = await trial.use(centrifugos);
  return forUsers(trial.size, async (server) => {
    const page = centrifugeAt(trial, urls[server]!);
    await page.ready();
    return centrifugoMember(page);
  });
};

/** The number of members that each page shows. */
class Room {
  readonly #name = `room:${newName()}`;
  readonly #shown = new Map<Member, number>();
  #complete = 0;
  #expected = 0;
  #onComplete = (): void => {};

  /** These calls resolve when every page in the room shows the right number. */
  async join(members: readonly Member[]): Promise<undefined> {
    for (const member of members) this.#shown.set(member, 0);
    const shown = this.#untilShown();
    await times(members.length, 20, (i) => members[i]!.join(this.#name, (count) => this.#show(members[i]!, count)));
    await shown;
  }

  async leave(members: readonly Member[]): Promise<void> {
    for (const member of members) if (this.#shown.delete(member)) member.leave();
    if (this.#shown.size > 0) await this.#untilShown();
  }

  #untilShown(): Promise<void> {
    this.#expected = this.#shown.size;
    this.#complete = 0;
    return new Promise((resolve) => (this.#onComplete = resolve));
  }

  #show(member: Member, count: number): void {
    if (!this.#shown.has(member) || this.#shown.get(member) === count) return;
    this.#shown.set(member, count);
    if (count === this.#expected && ++this.#complete === this.#expected) this.#onComplete();
  }
}

function presence(prepare: (members: Member[]) => Promise<MeasuredWork>) {
  const of = (members: Members) => async (trial: Trial) => prepare(await members(trial));
  return { input: 'members', sizes: [3, 300], halod: of(ofHalod), peer: [CENTRIFUGO, of(ofCentrifugo)] } as const;
}

/** Three channels with as many messages or keys as the trial's size, and a page. */
async function filledChannels(trial: Trial, field?: 'key') {
  const [{ apps, urls }, channels] = [await trial.use(nodes), newChannels(3)];
  await publishInApp(apps[0], channels, channels.length * trial.size, 100, field);
  return { page: pageAt(trial, urls[1]!), next: inTurn(channels) };
}

/** A hash with as many fields as the trial's size. */
async function filledHash(trial: Trial) {
  const [{ redis }, key] = [await trial.use(bareRedis), newName()];
  await times(trial.size, 100, (i) => redis.hSet(key, `key${i}`, JSON.stringify(stamped())));
  return { redis, key };
}

/** Changes a field and announces it, which is the least that a shared value needs. */
const changeInRedis: Contender = async (trial) => {
  const { redis, key } = await filledHash(trial);
  const listener = await redis.duplicate().connect();
  trial.defer(() => listener.destroy());
  await listener.subscribe(key, (text) => trial.inbox.receive(JSON.parse(text)));
  const change = (text: string) => redis.multi().hSet(key, 'key0', text).publish(key, text).exec();
  return { units: 1, step: () => trial.inbox.until(1, change(JSON.stringify(stamped()))) };
};

const deleteInApp = task(({ node }: NodeApp, channel: string, ids: string[]) =>
  times(ids.length, 1, (i) => node.deleteMessage(channel, ids[i]!)),
);

/** Removes users from rooms over HTTP, one at a time. Each `join` must tell the trial's inbox of the removal. */
function kicks(trial: Trial, url: string, users: { user: string; join(channel: string): unknown }[]): MeasuredWork {
  const next = inTurn(users);
  const joinOne = async () => {
    const [{ user, join }, channel] = [next(), newName()];
    await join(channel);
    return { user, channel };
  };
  let joined: object[];
  return {
    units: 30,
    before: async () => (joined = await Promise.all(range(30).map(joinOne))),
    step: () => times(30, 1, (i) => trial.inbox.until(1, post(url, joined[i]!))),
  };
}

export const ROWS: readonly FeatureRow[] = [
  {
    name: 'history',
    unit: 'a message that a page loads',
    input: 'messages',
    sizes: [10, 1_000],
    async halod(trial) {
      const { page, next } = await filledChannels(trial);
      const load = async () => (await page.history(next(), { limit: trial.size })).messages.length;
      return { units: trial.size, step: async () => void assert.equal(await load(), trial.size) };
    },
    peer: [
      CENTRIFUGO,
      async (trial) => {
        const [{ urls }, channel] = [await trial.use(centrifugos), newName()];
        const commands = range(trial.size).map(() => ({ publish: { channel, data: stamped() } }));
        await post(`${urls[0]}/api/batch`, { commands });
        const page = centrifugeAt(trial, urls[1]!);
        const load = async () => (await page.history(channel, { limit: trial.size })).publications.length;
        return { units: trial.size, step: async () => void assert.equal(await load(), trial.size) };
      },
    ],
  },
  {
    name: 'state-load',
    unit: 'a key',
    input: 'keys',
    sizes: [50, 5_000],
    async halod(trial) {
      const { page, next } = await filledChannels(trial, 'key');
      const step = async () => {
        const room = page.subscribe(next(), { state: true });
        assert.equal(await new Promise((resolve) => room.once('state', ({ size }) => resolve(size))), trial.size);
        return void room.close();
      };
      return { units: trial.size, step };
    },
    peer: [
      REDIS_FLOOR,
      async (trial) => {
        const { redis, key } = await filledHash(trial);
        const load = async () => Object.values(await redis.hGetAll(key)).map((text) => JSON.parse(text));
        return { units: trial.size, step: async () => void assert.equal((await load()).length, trial.size) };
      },
    ],
  },
  {
    name: 'state-set',
    unit: 'a change',
    input: 'keys',
    sizes: [50, 5_000],
    async halod(trial) {
      const { page, next } = await filledChannels(trial, 'key');
      const rooms = range(3).map(() => page.subscribe(next(), { state: true }));
      for (const room of rooms) room.on('state', (state) => trial.inbox.receive(state.get('key0')));
      await trial.inbox.until(rooms.length);
      return { units: 1, step: () => trial.inbox.until(1, page.publish(next(), stamped(), { key: 'key0' })) };
    },
    peer: [REDIS_FLOOR, changeInRedis],
  },
  {
    name: 'edit',
    unit: 'an edit',
    input: 'messages',
    sizes: [10, 1_000],
    async halod(trial) {
      const { page, next } = await filledChannels(trial);
      const rooms = range(3).map(() => page.subscribe(next()));
      for (const room of rooms) room.on('edited', ({ data }) => trial.inbox.receive(data));
      await page.ready();
      let edit: () => unknown;
      const before = async () => {
        const channel = next();
        const { id } = await page.publish(channel, stamped());
        edit = () => page.publish(channel, stamped(), { replaces: id });
      };
      return { units: 50, before, step: () => times(50, 1, () => trial.inbox.until(1, edit())) };
    },
    peer: [REDIS_FLOOR, changeInRedis],
  },
  {
    name: 'delete',
    unit: 'a deletion',
    input: 'messages',
    sizes: [10, 1_000],
    async halod(trial) {
      const [{ apps }, { page, next }] = [await trial.use(nodes), await filledChannels(trial)];
      for (const _ of range(3)) page.subscribe(next()).on('deleted', trial.inbox.count);
      await page.ready();
      let [channel, ids] = ['', [] as string[]];
      const before = async () => {
        channel = next();
        ids = await Promise.all(range(30).map(async () => (await page.publish(channel, stamped())).id));
      };
      const step = async () => (await Promise.all([deleteInApp(apps[0], channel, ids), trial.inbox.until(30)]))[0];
      return { units: 30, before, step };
    },
    peer: [REDIS_FLOOR, changeInRedis],
  },
  {
    name: 'kick',
    unit: 'a user who is removed from a room',
    input: 'users',
    sizes: [3, 300],
    async halod(trial) {
      const { urls } = await trial.use(nodes);
      const users = await forUsers(trial.size, async (server) => {
        const user = newName();
        const page = pageAt(trial, urls[server]!, user);
        await page.ready();
        const join = (channel: string) =>
          new Promise((resolve) => page.subscribe(channel).once('subscribed', resolve).on('error', trial.inbox.count));
        return { user, join };
      });
      return kicks(trial, `${urls[0]}/v1/kick`, users);
    },
    peer: [
      CENTRIFUGO,
      async (trial) => {
        const { urls } = await trial.use(centrifugos);
        const users = await forUsers(trial.size, async (server) => {
          const user = newName();
          const page = centrifugeAt(trial, urls[server]!, user);
          await page.ready();
          const join = (channel: string) => {
            const room = page.newSubscription(channel).on('unsubscribed', trial.inbox.count);
            room.subscribe();
            return room.ready();
          };
          return { user, join };
        });
        return kicks(trial, `${urls[0]}/api/unsubscribe`, users);
      },
    ],
  },
  {
    name: 'presence-fill',
    unit: 'a user who joins',
    ...presence(async (members) => {
      let room = new Room();
      const before = () => room.leave(members).then(() => (room = new Room()));
      return { units: members.length, before, step: () => room.join(members) };
    }),
  },
  {
    name: 'presence-change',
    unit: 'a member who sees a leave and a join',
    ...presence(async (members) => {
      const [room, next] = [new Room(), inTurn(members)];
      await room.join(members);
      const leaveAndJoin = (member: Member) => room.leave([member]).then(() => room.join([member]));
      return { units: members.length, step: () => leaveAndJoin(next()) };
    }),
  },
  {
    name: 'presence-list',
    unit: 'a listed member',
    ...presence(async (members) => {
      await new Room().join(members);
      const next = inTurn(members);
      return { units: members.length, step: async () => void assert.equal(await next().list(), members.length) };
    }),
  },
];
