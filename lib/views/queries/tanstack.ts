/** The parts of TanStack Query 5 that `useLiveUpdates` uses. They are declared here so that halod does not depend on it. */

/** A `QueryClient` of TanStack Query 5, for React, Vue or Svelte. */
export interface TanStackClient {
  getQueryCache(): unknown;
  defaultQueryOptions(options: never): unknown;
  setQueryData(queryKey: never, data: never, options: never): unknown;
  invalidateQueries(filters: never, options: never): Promise<void>;
}

/** The same, with the arguments that halod passes. Each binding of TanStack Query has generic types of its own for them. */
export interface Queries {
  getQueryCache(): QueryCache;
  isMutating(): number;
  defaultQueryOptions(options: { queryKey: readonly unknown[] }): { queryHash: string };
  setQueryData(queryKey: readonly unknown[], data: unknown, options: { updatedAt: number }): unknown;
  invalidateQueries(filters: { predicate(query: CachedQuery): boolean; refetchType: 'none' }): Promise<void>;
}

export interface QueryCache {
  get(queryHash: string): CachedQuery | undefined;
  getAll(): CachedQuery[];
  subscribe(listener: (event: QueryCacheEvent) => void): () => void;
}

export interface CachedQuery {
  readonly queryHash: string;
  readonly options: { readonly queryFn?: unknown };
  /** Whether a component uses the query and has not disabled it. */
  isActive(): boolean;
  fetch(): Promise<unknown>;
  readonly state: QueryState;
  setState(state: QueryState): void;
}

export interface QueryState {
  readonly data: unknown;
  readonly dataUpdatedAt: number;
  readonly dataUpdateCount: number;
  readonly fetchStatus: 'fetching' | 'paused' | 'idle';
  /** `fetchMore` is set while an infinite query fetches one more page. */
  readonly fetchMeta: { readonly fetchMore?: unknown } | null;
}

export interface QueryCacheEvent {
  readonly query: CachedQuery;
  /** `manual` marks a call of `setQueryData`, and `state` is the argument of a `setState`. */
  readonly action?: { readonly type: string; readonly manual?: boolean; readonly state?: Partial<QueryState> };
}

/** The data of a key from `queryOptions`, which has one symbol for that type and one for the error's. */
export type DataOfKey<Key> = [TagsOf<Key>] extends [never]
  ? // biome-ignore lint/suspicious/noExplicitAny: nothing is known of a plain key, and `unknown` would refuse a typed `apply`
    any
  : Exclude<Key[TagsOf<Key>], Error>;

type TagsOf<Key> = Exclude<keyof Key, keyof (readonly unknown[]) | keyof unknown[]> & symbol;
