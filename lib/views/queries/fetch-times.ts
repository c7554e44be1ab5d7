/**
 * Records when the fetches of a query cache begin. A message is published after its change was committed, so a fetch
 * includes the changes of all messages that were published before it began.
 */
import { type Moment, nextMoment } from '../recent.js';
import type { CachedQuery, QueryCache, QueryCacheEvent, QueryState } from './tanstack.js';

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
  /** The query's state after its last action. */
  readonly state?: QueryState;
  /** The state to which the query returns if its fetch is cancelled. */
  readonly revertsTo?: QueryState | undefined;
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
    if (query) this.#fetches.set(query, { ...this.get(query), loaded: undefined });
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
    let { loaded, running, state, revertsTo } = this.get(query);
    const listeners = this.#listeners.get(query.queryHash);
    if (action?.state && listeners && (loaded || running) && revertsTo) {
      // the call of `setState` below
      if (action.state === state) return;
      // fetching again instead would send the answer to the other tab, which would then do the same
      if (isFromOtherTab(action.state, revertsTo)) return query.setState(state!);
    }
    if (action?.type === 'fetch' || action?.type === 'success') revertsTo = query.state;
    const isFetched = action?.type === 'success' && !action.manual;
    // hydration, a reset, a cancelled fetch, or another tab
    const isReplaced = action?.type === 'setState';
    // a state from another tab can hide a running fetch, and a second one may then have begun beside it
    const wasHidden = (isFetched || action?.type === 'error') && state?.fetchStatus === 'idle';
    const isWritten = action?.manual && !this.#isApplying;
    if (isFetched) loaded = running ?? loaded;
    if (isReplaced || wasHidden || (isWritten && !listeners)) loaded = undefined;
    // without a `queryFn`, the query waits for a fetch that a server has begun
    if (action?.type === 'fetch')
      running = query.options.queryFn && !isLoadingFromHistory() ? nextMoment() : pageStart();
    // the events of observers have no action, and come before the action that has caused them
    if (action)
      this.#fetches.set(query, {
        loaded,
        running: isReloading(query) ? running : undefined,
        state: query.state,
        revertsTo,
      });
    const otherChange = isWritten ? 'written' : action?.type === 'error' ? 'failed' : 'other';
    for (const listener of listeners ?? []) listener(isFetched || isReplaced ? 'new-data' : otherChange);
  }
}

/**
 * `broadcastQueryClient` sets the whole state that the query has in another tab. Hydration sets no `fetchStatus`, a reset has
 * had no update, and a cancelled fetch returns to a state of this tab.
 */
function isFromOtherTab(state: Partial<QueryState>, revertsTo: QueryState): boolean {
  const isReverted = state.data === revertsTo.data && state.dataUpdatedAt === revertsTo.dataUpdatedAt;
  return !!state.fetchStatus && !!state.dataUpdateCount && state.data !== undefined && !isReverted;
}

function isReloading({ state }: CachedQuery): boolean {
  return state.fetchStatus !== 'idle' && !state.fetchMeta?.fetchMore;
}
