/**
 * Keeps one query of TanStack Query equal to the app's database. Each change is either in the fetched data, or is applied
 * from its message after that fetch has ended. If neither is certain, the query is fetched again. docs/design/live-queries.md
 * has the reasons.
 */

import { isRemoval } from '../../client/edits.js';
import type { Client, Message, Subscription } from '../../client/index.js';
import { historySince, type Moment, msSince, nextMoment, onMissed, TRANSIT_MS } from '../recent.js';
import { RenderBatch } from '../render-batch.js';
import type { MessageTarget } from '../viewed-messages.js';
import { FetchTimes, isLoadingFromHistory, type QueryChange, UNKNOWN } from './fetch-times.js';
import type { CachedQuery, DataOfKey, Queries, TanStackClient } from './tanstack.js';

/** The options of `useLiveUpdates`. `Key` is the type of the query's key, and `T` is the type of the messages' data. */
export interface LiveUpdatesOptions<Key = readonly unknown[], T = unknown> {
  /** Your app's `QueryClient`. */
  readonly queryClient: TanStackClient;
  /** The whole key of the query. A key from `queryOptions` gives `apply` the type of the data. */
  readonly queryKey: Key;
  /**
   * Returns the query's data with the message's change, and leaves its argument as it is. The data may already include
   * that change, so replace a row instead of appending it. If this function is missing or returns `undefined`, the query
   * is fetched again.
   */
  readonly apply?: ((data: DataOfKey<Key>, message: Message<T>) => DataOfKey<Key> | undefined) | undefined;
}

/** A fetch waits until no message has asked for one in this time, but no longer than `BURST_MS`. */
const QUIET_MS = 100;
const BURST_MS = 1_000;
/** The pause after a failed fetch doubles from the first of these to the second. */
const RETRY_MS = 1_000;
const RETRY_MS_MAX = 30_000;
/** If more messages arrive during one fetch, they are dropped and the query is fetched again. */
const KEPT_MAX = 10_000;

interface Received {
  readonly message: Message;
  /** A fetch that begins after this includes the message's change. */
  readonly at: Moment;
}

/** A hook calls this as it renders. That also starts to record the client's fetches, before an effect can begin one. */
export function queryHashOf({ queryClient, queryKey }: Omit<LiveUpdatesOptions, 'apply'>): string {
  const queries = queryClient as Queries;
  if (!queries?.getQueryCache || !Array.isArray(queryKey))
    throw new TypeError('useLiveUpdates needs the options queryClient and queryKey, as TanStack Query 5 has them');
  FetchTimes.of(queries.getQueryCache());
  return queries.defaultQueryOptions({ queryKey }).queryHash;
}

export class LiveQuery implements MessageTarget {
  readonly #queries: Queries;
  readonly #queryKey: readonly unknown[];
  readonly #queryHash: string;
  readonly #apply: (data: unknown, message: Message) => unknown;
  readonly #times: FetchTimes;
  readonly #stopListening: () => void;
  readonly #batch = new RenderBatch(() => this.#applyNew());
  /** Messages that are not applied yet, or may have to be applied again. Invariant: none is missing after the first. */
  #received: Received[] = [];
  #appliedCount = 0;
  /** The `order` from which all changes are known. Data from a fetch that began earlier may lack some. */
  #knownFrom: number | undefined;
  /** Set while the messages from before this subscription are requested. */
  #lookingBackFrom: Moment | undefined;
  #timer: ReturnType<typeof setTimeout> | undefined;
  /** When the first of the messages came for which `#timer` waits. */
  #burstBeganAt: Moment | undefined;
  /** The app's own write may undo a change. False after the fetch that mends that, or a write after each fetch would loop. */
  #mayBeUndone = true;
  /** That fetch is still to come. It waits for the app's mutations, so that it undoes no optimistic update. */
  #isWritten = false;
  #failures = 0;
  #hasWarned = false;

  constructor({ queryClient, queryKey, apply }: LiveUpdatesOptions) {
    this.#queries = queryClient as Queries;
    this.#queryKey = queryKey;
    this.#queryHash = queryHashOf({ queryClient, queryKey });
    this.#apply = apply ?? (() => undefined);
    this.#times = FetchTimes.of(this.#queries.getQueryCache());
    this.#stopListening = this.#times.listen(this.#queryHash, (change) => this.#onQueryChange(change));
  }

  attach(subscription: Subscription, client: Client): void {
    subscription
      .once('subscribed', () => void this.#lookBack(client, subscription.channel))
      .on('message', (message) => this.#onMessage(message));
    onMissed(subscription, client, () => this.#onMissed());
  }

  stop(): void {
    // the data may have later changes, which would put the missed ones out of order at the next mount
    if (this.#isOutdated) this.#times.forgetLoad(this.#query);
    this.#forgetMessages();
    this.#stopListening();
    clearTimeout(this.#timer);
  }

  get #query(): CachedQuery | undefined {
    return this.#queries.getQueryCache().get(this.#queryHash);
  }

  get #isFetching(): boolean {
    return (this.#query?.state.fetchStatus ?? 'idle') !== 'idle';
  }

  /** Gets the messages that were published between the start of the newest fetch and the start of the subscription. */
  async #lookBack(client: Client, channel: string | undefined): Promise<void> {
    const at = nextMoment();
    this.#forgetMessages();
    this.#lookingBackFrom = at;
    const { loaded, running: fetchedAt = loaded ?? UNKNOWN } = this.#times.get(this.#query);
    // a pattern has no `channel`, and no history
    const messages = fetchedAt !== UNKNOWN && channel ? await messagesSince(fetchedAt, client, channel) : undefined;
    if (this.#lookingBackFrom !== at) return;
    this.#lookingBackFrom = undefined;
    this.#received.unshift(...(messages ?? []).map((message) => ({ message, at })));
    this.#appliedCount = 0;
    this.#requireFetchAfter(messages ? fetchedAt : at);
    this.#applyNew();
  }

  #onQueryChange(change: QueryChange): void {
    if (change === 'failed') this.#failures++;
    if (change === 'written' && (this.#mayBeUndone || this.#queries.isMutating() > 0)) {
      this.#isWritten = true;
      this.#requireFetchAfter(nextMoment());
    }
    if (change === 'new-data') {
      // the next fetch could be answered from the browser's cache too, so it waits as after a failure
      this.#failures = isLoadingFromHistory() ? this.#failures + 1 : 0;
      this.#appliedCount = 0;
      this.#applyNew();
    }
    this.#fetchIfOutdated();
  }

  #onMessage(message: Message): void {
    // cursors and the like describe no change, and their loss causes no gap
    if (message.keep === false) return;
    if (!this.#query && !this.#hasWarned) {
      this.#hasWarned = true;
      console.warn(
        'halod: %s',
        `useLiveUpdates finds no query with the whole key ${this.#queryHash} in its queryClient`,
      );
    }
    this.#mayBeUndone = true;
    if (this.#received.push({ message, at: nextMoment() }) > KEPT_MAX) this.#onMissed();
    else this.#batch.renderSoon();
  }

  #onMissed(): void {
    this.#mayBeUndone = true;
    this.#forgetMessages();
    this.#requireFetchAfter(nextMoment());
  }

  /** Applying them again could undo the changes of the missed messages that follow them. */
  #forgetMessages(): void {
    this.#received = [];
    this.#appliedCount = 0;
    this.#lookingBackFrom = undefined;
  }

  #applyNew(): void {
    // the earlier messages come first
    if (this.#lookingBackFrom) return;
    const query = this.#query;
    const fresh = this.#received.slice(this.#appliedCount);
    // a running fetch will overwrite their changes
    if (!this.#isFetching) this.#received = [];
    this.#appliedCount = this.#received.length;
    if (query?.state.data === undefined) return;
    let { data } = query.state;
    for (const { message, at } of fresh) {
      const changed = this.#tryToApply(data, message);
      if (changed === undefined) this.#requireFetchAfter(at);
      else data = changed;
    }
    // keeps `dataUpdatedAt`, so that the app's own `staleTime` means what it did
    const options = { updatedAt: query.state.dataUpdatedAt };
    if (data !== query.state.data)
      this.#times.applying(() => this.#queries.setQueryData(this.#queryKey, data, options));
  }

  #tryToApply(data: unknown, message: Message): unknown {
    try {
      const changed = this.#apply(data, message);
      if (typeof (changed as Promise<unknown> | undefined)?.then === 'function')
        throw new TypeError('apply must return the data, and not a promise');
      return changed;
    } catch (error) {
      console.error('halod: %s', 'apply has failed, so the query is fetched again', error);
      return undefined;
    }
  }

  #requireFetchAfter({ order }: Moment): void {
    this.#knownFrom = Math.max(this.#knownFrom ?? 0, order);
    if (this.#burstBeganAt && msSince(this.#burstBeganAt) < BURST_MS - QUIET_MS) this.#fetchIn(QUIET_MS);
    else this.#fetchIfOutdated();
  }

  get #isOutdated(): boolean {
    const loadedAt = (this.#times.get(this.#query).loaded ?? UNKNOWN).order;
    return this.#knownFrom !== undefined && loadedAt < this.#knownFrom;
  }

  /** A running fetch is never cancelled, because steady changes could then keep every fetch from ending. */
  #fetchIfOutdated(): void {
    if (!this.#isOutdated || this.#isFetching || this.#timer !== undefined) return;
    if (this.#failures > 0) return this.#fetchIn(Math.min(RETRY_MS * 2 ** (this.#failures - 1), RETRY_MS_MAX));
    this.#burstBeganAt = nextMoment();
    this.#fetchIn(QUIET_MS);
  }

  #fetchIn(delayMs: number): void {
    clearTimeout(this.#timer);
    this.#timer = setTimeout(() => {
      this.#timer = this.#burstBeganAt = undefined;
      if (this.#isWritten && this.#queries.isMutating() > 0) return this.#fetchIn(QUIET_MS);
      if (this.#isWritten) this.#isWritten = this.#mayBeUndone = false;
      if (!this.#isOutdated || this.#isFetching) return;
      const query = this.#query;
      // TanStack Query's own refetch would skip a query with `staleTime: 'static'`
      void this.#queries.invalidateQueries({ predicate: (other) => other === query, refetchType: 'none' });
      // a failure arrives as an event of the cache
      if (query?.isActive()) query.fetch().catch(() => {});
    }, delayMs);
  }
}

/** Returns undefined unless the nodes are sure to have them all, and have sent them in one page. */
async function messagesSince(moment: Moment, client: Client, channel: string): Promise<Message[] | undefined> {
  const tooLate = new Promise<undefined>((resolve) => setTimeout(resolve, TRANSIT_MS));
  const page = await Promise.race([historySince(moment, client, channel).catch(() => undefined), tooLate]);
  if (!page || page.gap || page.more || page.deleted) return undefined;
  return page.messages.filter((message) => !isRemoval(message));
}
