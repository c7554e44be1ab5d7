/**
 * Records when the fetches of a query cache begin. A message is published after its change was committed, so a fetch
 * includes the changes of all messages that were published before it began.
 */
import { type Moment, nextMoment } from '../recent.js';
import type { CachedQuery, QueryCache, QueryCacheEvent } from './tanstack.js';

/** Stands for the start of a fetch whose answer may be of any age, because the browser may take it from its cache. */
export const UNKNOWN: Moment = { order: -1, pageTime: 0, date: 0 };

/** The page's navigation, if the browser has loaded the page from its history, as after the Back button. */
function historyNavigation(): PerformanceNavigationTiming | undefined {
  const entries = performance.getEntriesByType?.('navigation') as PerformanceNavigationTiming[] | undefined;
  return entries?.find(({ type }) => type === 'back_forward');
}

/** Until the `load` event of such a page has ended, browsers answer requests from their cache without asking the server. */
export function isLoadingFromHistory(): boolean {
  const entry = historyNavigation();
  // a page whose loading was stopped is complete, but may have no `load` event
  return !!entry && (document.readyState !== 'complete' || entry.loadEventStart > entry.loadEventEnd);
}

/** Stands for the start of a fetch that was not observed, but is still running. */
function pageStart(): Moment {
  return historyNavigation() ? UNKNOWN : { order: 0, pageTime: 0, date: Date.now() - performance.now() };
}

interface Fetches {
  /** The start of the fetch that the data comes from. Undefined if that is not known, as for data from server rendering. */
  readonly loaded?: Moment | undefined;
  /** The start of the running fetch, unless that only adds a page. */
  readonly running?: Moment | undefined;
}

/** `written`: the app has called `setQueryData`. `new-data`: something else has replaced the query's data. */
export type QueryChange = 'new-data' | 'written' | 'failed' | 'other';

const BY_CACHE = new WeakMap<QueryCache, FetchTimes>();

export class FetchTimes {
  readonly #fetches = new WeakMap<CachedQuery, Fetches>();
  /** By the hash of a query. */
  readonly #listeners = new Map<string, Set<(change: QueryChange) => void>>();
  #isApplying = false;

  /** Records from the first call on, for as long as the cache exists, because a query may be fetched before its hook mounts. */
  static of(cache: QueryCache): FetchTimes {
    if (!BY_CACHE.has(cache)) BY_CACHE.set(cache, new FetchTimes(cache));
    return BY_CACHE.get(cache)!;
  }

  private constructor(cache: QueryCache) {
    for (const query of cache.getAll()) if (isReloading(query)) this.#fetches.set(query, { running: pageStart() });
    cache.subscribe((event) => this.#onEvent(event));
  }

  get(query: CachedQuery | undefined): Fetches {
    return (query && this.#fetches.get(query)) ?? {};
  }

  /** Runs a `setQueryData` that applies messages, which is not reported as `written`. */
  applying(write: () => void): void {
    this.#isApplying = true;
    try {
      write();
    } finally {
      this.#isApplying = false;
    }
  }

  /** Treats the query's data as being of unknown age. */
  forgetLoad(query: CachedQuery | undefined): void {
    if (query) this.#fetches.set(query, { running: this.get(query).running });
  }

  /** Calls `listener` after each event of the query. */
  listen(queryHash: string, listener: (change: QueryChange) => void): () => void {
    const listeners = this.#listeners.get(queryHash) ?? new Set();
    this.#listeners.set(queryHash, listeners.add(listener));
    return () => {
      listeners.delete(listener);
      if (listeners.size === 0) this.#listeners.delete(queryHash);
    };
  }

  #onEvent({ query, action }: QueryCacheEvent): void {
    let { loaded, running } = this.get(query);
    const isFetched = action?.type === 'success' && !action.manual;
    // hydration, a reset, or a cancelled fetch
    const isReplaced = action?.type === 'setState';
    const isWritten = action?.manual && !this.#isApplying;
    const listeners = this.#listeners.get(query.queryHash);
    if (isFetched) loaded = running ?? loaded;
    if (isReplaced || (isWritten && !listeners)) loaded = undefined;
    // without a `queryFn`, the query waits for a fetch that a server has begun
    if (action?.type === 'fetch')
      running = query.options.queryFn && !isLoadingFromHistory() ? nextMoment() : pageStart();
    // the events of observers have no action, and come before the action that has caused them
    if (action) this.#fetches.set(query, { loaded, running: isReloading(query) ? running : undefined });
    const otherChange = isWritten ? 'written' : action?.type === 'error' ? 'failed' : 'other';
    for (const listener of listeners ?? []) listener(isFetched || isReplaced ? 'new-data' : otherChange);
  }
}

function isReloading({ state }: CachedQuery): boolean {
  return state.fetchStatus !== 'idle' && !state.fetchMeta?.fetchMore;
}
