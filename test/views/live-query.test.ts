/** Commits, fetches, messages and gaps happen in a random order, with TanStack Query's own cache and under virtual time. */
import { mock } from 'node:test';
import { setImmediate as nextTurn } from 'node:timers/promises';
import {
  dehydrate,
  hydrate,
  InfiniteQueryObserver,
  MutationObserver,
  QueryClient,
  QueryObserver,
} from '@tanstack/react-query';
import test from 'ava';
import { Emitter } from '../../lib/client/emitter.js';
import type { Client, Message, Subscription } from '../../lib/client/index.js';
import { LiveQuery, queryHashOf } from '../../lib/views/queries/live-query.js';
import { SeededRandom } from '../sim/world-random.js';

/** A row's value is null once it is deleted. */
type Change = readonly [id: number, value: number | null, commit: number];
type Rows = Record<number, number>;
type Data = Rows | { pages: Rows[]; pageParams: number[] };

const ROWS_PER_PAGE = 6;
const PAGES = 2;
const LAST_COMMIT = -1;
const queryKey = ['rows'];

const pageOf = (rows: Rows, page: number): Rows =>
  Object.fromEntries(Object.entries(rows).filter(([id]) => Math.floor(Number(id) / ROWS_PER_PAGE) === page));

/** Rows may name their last commit. Older changes are then ignored, as by a chat that adds only newer messages. */
function changed(rows: Rows, [id, value, commit]: Change): Rows {
  if (commit <= rows[LAST_COMMIT]!) return rows;
  if (LAST_COMMIT in rows) rows = { ...rows, [LAST_COMMIT]: commit };
  const { [id]: _, ...others } = rows;
  return value === null ? others : { ...others, [id]: value };
}

function applyChange(data: Data, { data: change }: Message): Data {
  if (!('pages' in data)) return changed(data, change as Change);
  return { ...data, pages: data.pages.map((rows, page) => pageOf(changed(rows, change as Change), page)) };
}

class FakeSubscription extends Emitter<{ subscribed: { position: string }; message: Message; gap: undefined }> {
  readonly channel = 'rows';
  /** The index of its next message; undefined until it is active. */
  next: number | undefined;
  readonly fire = this.emit;
}

/** A database, its outbox, a channel, an API and a page. Whatever takes time in reality waits in `#underWay`. */
class World {
  fetches = 0;
  staleTimes: (number | 'static')[] = [0, Number.POSITIVE_INFINITY];
  /** While this is set, the browser answers each fetch with it. */
  browserCache: Rows | undefined;
  readonly #random: SeededRandom;
  readonly #isInfinite: boolean;
  readonly #apply: typeof applyChange | undefined;
  readonly #queryClient = new QueryClient({ defaultOptions: { queries: { retry: false } } });
  #database: Rows = {};
  #commits = 0;
  readonly #outbox: Change[] = [];
  readonly #history: Message[] = [];
  #underWay: (() => void)[] = [];
  #hasFaults = true;
  #page:
    | {
        observer: QueryObserver | InfiniteQueryObserver;
        live: LiveQuery;
        subscription: FakeSubscription;
        leave(): void;
      }
    | undefined;

  constructor(random: SeededRandom, { isInfinite = false, hasApply = true, hasFaults = true }) {
    this.#random = random;
    this.#isInfinite = isInfinite;
    this.#apply = hasApply ? applyChange : undefined;
    this.#hasFaults = hasFaults;
    if (this.#fails(0.5)) this.#database[LAST_COMMIT] = 0;
  }

  get shown(): Data | undefined {
    return this.#queryClient.getQueryData<Data>(queryKey);
  }

  /** The database, with as many pages as the cache has. */
  get expected(): Data {
    const { shown } = this;
    if (!this.#isInfinite) return this.#database;
    const pageParams = shown && 'pages' in shown ? shown.pageParams : [0];
    return { pages: pageParams.map((page) => pageOf(this.#database, page)), pageParams };
  }

  commit(): void {
    const commit = ++this.#commits;
    const change = [this.#random.below(PAGES * ROWS_PER_PAGE), this.#fails(0.3) ? null : commit, commit] as const;
    this.#database = changed(this.#database, change);
    this.#outbox.push(change);
  }

  publish(): void {
    const data = this.#outbox.shift();
    if (data) this.#history.push({ data, time: Date.now() } as Message);
  }

  deliver(): void {
    const subscription = this.#page?.subscription;
    if (subscription?.next !== undefined && subscription.next < this.#history.length)
      subscription.fire('message', this.#history[subscription.next++]!);
  }

  skipMessages(): void {
    const subscription = this.#page?.subscription;
    if (subscription?.next === undefined) return;
    subscription.next += this.#random.below(this.#history.length - subscription.next + 1);
    subscription.fire('gap', undefined);
  }

  mount(): void {
    if (this.#page) return;
    const queryClient = this.#queryClient;
    if (this.#random.chance(0.7)) queryHashOf({ queryClient, queryKey });
    const options = { ...this.#options, staleTime: this.#random.pick(this.staleTimes) };
    const Observer = (this.#isInfinite ? InfiniteQueryObserver : QueryObserver) as typeof QueryObserver;
    const observer = new Observer(queryClient, options as never);
    const leave = observer.subscribe(() => {});
    const live = new LiveQuery({ queryClient, queryKey, apply: this.#apply });
    const subscription = new FakeSubscription();
    const client = { history: (_: string, { after }: { after: string }) => this.#readRecent(after) };
    live.attach(subscription as unknown as Subscription, client as unknown as Client);
    this.#page = { observer: observer as QueryObserver, live, subscription, leave };
    this.#underWay.push(() => {
      if (this.#page?.subscription !== subscription) return;
      subscription.next = this.#history.length;
      subscription.fire('subscribed', { position: 'any' });
    });
  }

  unmount(): void {
    this.#page?.live.stop();
    this.#page?.leave();
    this.#page = undefined;
  }

  /** A server renders the page now, and its data arrives later. */
  renderOnServer(): void {
    const server = new QueryClient();
    const rows = this.#database;
    this.#underWay.push(() => {
      server.setQueryData(queryKey, this.#isInfinite ? { pages: [pageOf(rows, 0)], pageParams: [0] } : rows);
      hydrate(this.#queryClient, dehydrate(server));
    });
  }

  /** Another tab has the data of this moment, and `broadcastQueryClient` delivers its state later. */
  shareFromOtherTab(): void {
    const other = new QueryClient();
    const rows = this.#database;
    other.setQueryData(queryKey, this.#isInfinite ? { pages: [pageOf(rows, 0)], pageParams: [0] } : rows);
    const state = structuredClone(other.getQueryState(queryKey)!);
    this.#underWay.push(() => this.#queryClient.getQueryCache().find({ queryKey })?.setState(state));
  }

  write(): void {
    this.#queryClient.setQueryData(queryKey, this.shown);
  }

  /** An optimistic update, whose mutation fails and restores a snapshot of the cache. */
  mutate(): void {
    const client = this.#queryClient;
    const snapshot = this.shown;
    const mutationFn = () => new Promise((_, reject) => this.#underWay.push(() => reject(new Error('refused'))));
    const onError = () => client.setQueryData(queryKey, snapshot);
    new MutationObserver(client, { mutationFn, onError }).mutate().catch(() => {});
    if (snapshot) client.setQueryData(queryKey, applyChange(snapshot, { data: [0, -1, Infinity] } as Message));
  }

  /** One of the things that apps and TanStack Query do with a query. */
  disturb(): void {
    const client = this.#queryClient;
    const observer = this.#page?.observer;
    void this.#random.pick([
      () => observer?.refetch(),
      () => observer instanceof InfiniteQueryObserver && observer.fetchNextPage(),
      () => observer instanceof InfiniteQueryObserver && observer.fetchNextPage(),
      () => client.cancelQueries(),
      () => client.invalidateQueries(),
      () => client.resetQueries(),
      () => client.removeQueries({ type: 'inactive' }),
      () =>
        this.#isInfinite ? client.prefetchInfiniteQuery(this.#options) : client.prefetchQuery(this.#options as never),
    ])();
  }

  finishSomething(): void {
    if (this.#underWay.length > 0) this.#underWay.splice(this.#random.below(this.#underWay.length), 1)[0]!();
  }

  /** Lets everything end, without further faults. */
  async settle(): Promise<void> {
    this.#hasFaults = false;
    this.mount();
    for (const ms of [0, 0, 0, 20, 200, 1_000, 30_000, 200, 30_000, 200]) {
      mock.timers.tick(ms);
      await nextTurn();
      while (this.#outbox.length > 0) this.publish();
      for (const _ of this.#history) this.deliver();
      for (let steps = 0; this.#underWay.length > 0 && steps < 100; steps++) {
        this.finishSomething();
        await nextTurn();
      }
    }
  }

  get #options() {
    return {
      queryKey,
      queryFn: (context: { pageParam?: unknown; signal: AbortSignal }) => {
        this.fetches++;
        const cached = this.browserCache;
        if (cached) return this.#ask(() => cached);
        // TanStack Query cancels a fetch at an unmount only if it has read the signal
        if (this.#random.chance(0.5)) void context.signal;
        return this.#ask(() =>
          this.#isInfinite ? pageOf(this.#database, context.pageParam as number) : this.#database,
        );
      },
      initialPageParam: 0,
      getNextPageParam: (_: unknown, pages: unknown[]) => (pages.length < PAGES ? pages.length : null),
    };
  }

  #readRecent(after: string): Promise<unknown> {
    return this.#ask(() => {
      const since = Date.now() - Number(after.slice('recent-'.length));
      const messages = this.#history.filter(({ time }) => time >= since);
      if (!this.#fails(0.2)) return { messages };
      return this.#random.chance(0.5) ? { messages: [], gap: true } : { messages: [], more: true };
    });
  }

  /** A request takes time to arrive, and so does its answer. */
  #ask<T>(read: () => T): Promise<T> {
    return new Promise((resolve, reject) =>
      this.#underWay.push(() => {
        const answer = read();
        this.#underWay.push(() => (this.#fails(0.2) ? reject(new Error('failed')) : resolve(answer)));
      }),
    );
  }

  #fails(probability: number): boolean {
    return this.#hasFaults && this.#random.chance(probability);
  }
}

/** A mutation that begins during a fetch and fails after it; an unmount between a gap and its fetch; two fetches at once. */
const RARE_SEEDS = [14_034, 37_851, 5_043];

test.before(() => {
  mock.timers.enable({ apis: ['setTimeout', 'Date'], now: 1 });
  mock.method(performance, 'now', () => Date.now());
});
test.after.always(() => mock.reset());

test.serial('the cache always ends equal to the database', async (t) => {
  const seeds = Array.from({ length: Number(process.env['SEEDS'] ?? 1_000) }, (_, i) => i);
  for (const seed of [...RARE_SEEDS, ...seeds]) {
    const random = new SeededRandom(seed);
    const world = new World(random, { isInfinite: random.chance(0.5), hasApply: random.chance(0.8) });
    if (seed % 5 === 2) world.staleTimes = ['static'];
    const commitAndSend = (): void => {
      world.commit();
      world.publish();
      world.deliver();
      mock.timers.tick(20);
    };
    const tick = (): void => mock.timers.tick(random.pick([1, 200, 200, 3_000]));
    const common = [
      world.commit,
      world.publish,
      world.deliver,
      commitAndSend,
      commitAndSend,
      world.mount,
      world.mount,
      tick,
    ];
    const rare = [world.skipMessages, world.unmount, world.renderOnServer, world.disturb, world.disturb];
    // a later fetch mends most mistakes, so a run is short, and has only some kinds of step
    const kinds = [...common, ...rare.filter(() => random.chance(0.4))];
    if (seed % 2 === 0) kinds.push(world.mutate);
    if (seed % 7 === 3) kinds.push(world.shareFromOtherTab);
    for (let steps = random.below(50); steps > 0; steps--) {
      const step = random.chance(0.35) ? world.finishSomething : random.pick(kinds);
      step.call(world);
      if (random.chance(0.8)) await nextTurn();
    }
    await world.settle();
    t.deepEqual(world.shown, world.expected, `seed ${seed}`);
    const { fetches } = world;
    mock.timers.tick(60_000);
    await nextTurn();
    t.is(world.fetches, fetches, `seed ${seed} goes on fetching`);
    world.unmount();
  }
});

for (const [hasApply, more] of [
  [true, 0],
  [false, 1],
] as const)
  test.serial(
    `a mount causes one fetch, and a burst ${more} more ${hasApply ? 'with' : 'without'} apply`,
    async (t) => {
      const world = new World(new SeededRandom(1), { hasApply, hasFaults: false });
      await world.settle();
      t.is(world.fetches, 1);
      for (let n = 0; n < 100; n++) {
        world.commit();
        world.publish();
        world.deliver();
        mock.timers.tick(5);
        await nextTurn();
      }
      await world.settle();
      t.is(world.fetches, 1 + more);
      t.deepEqual(world.shown, world.expected);
    },
  );

test.serial('an app that writes to the cache after each fetch causes only one more', async (t) => {
  const world = new World(new SeededRandom(1), { hasFaults: false });
  for (let round = 0; round < 3; round++) {
    await world.settle();
    world.write();
  }
  await world.settle();
  t.is(world.fetches, 2);
});

test.serial('steady messages without apply do not put off the fetch for more than a second', async (t) => {
  const world = new World(new SeededRandom(1), { hasApply: false, hasFaults: false });
  await world.settle();
  for (let ms = 0; ms < 1_100; ms += 50) {
    world.commit();
    world.publish();
    world.deliver();
    mock.timers.tick(50);
    await nextTurn();
  }
  t.is(world.fetches, 2);
});

for (const [when, readyState, loadEventStart] of [
  ['before', 'interactive', 0],
  ['during', 'complete', 1],
] as const)
  test.serial(`after the Back button, a fetch that begins ${when} the load event is repeated`, async (t) => {
    const navigation = { type: 'back_forward', loadEventStart, loadEventEnd: 0 };
    const document = { readyState };
    const entries = mock.method(performance, 'getEntriesByType', () => [navigation]);
    Object.assign(globalThis, { document });
    t.teardown(() => {
      entries.mock.restore();
      Reflect.deleteProperty(globalThis, 'document');
    });
    for (const seed of [0, 1, 2, 3]) {
      document.readyState = readyState;
      Object.assign(navigation, { loadEventStart, loadEventEnd: 0 });
      const world = new World(new SeededRandom(seed), { hasFaults: false });
      world.browserCache = {};
      world.commit();
      world.publish();
      mock.timers.tick(60_000);
      world.mount();
      for (let ms = 0; ms < 10_000; ms += 100) {
        world.finishSomething();
        await nextTurn();
        mock.timers.tick(100);
      }
      t.true(world.fetches <= 5, 'the pauses grow while the page loads');

      world.browserCache = undefined;
      document.readyState = 'complete';
      Object.assign(navigation, { loadEventStart: 1, loadEventEnd: 2 });
      const { fetches } = world;
      await world.settle();
      t.deepEqual(world.shown, world.expected);
      t.is(world.fetches, fetches + 1);
      world.unmount();
    }
  });

test.serial('an older state from another tab causes no fetch and undoes no change', async (t) => {
  for (const isFetching of [false, true]) {
    const world = new World(new SeededRandom(1), { hasFaults: false });
    await world.settle();
    world.shareFromOtherTab();
    world.commit();
    world.publish();
    world.deliver();
    if (isFetching) world.skipMessages();
    mock.timers.tick(200);
    await nextTurn();
    for (let n = 0; n < 5; n++) world.shareFromOtherTab();
    await world.settle();
    t.deepEqual(world.shown, world.expected);
    t.is(world.fetches, isFetching ? 2 : 1);
    world.unmount();
  }
});
