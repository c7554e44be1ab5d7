/** The page's queries. Each is an ordinary TanStack query, which one call of `useLiveUpdates` keeps equal to the database. */
import {
  type InfiniteData,
  infiniteQueryOptions,
  type MutationState,
  QueryClient,
  queryOptions,
  useInfiniteQuery,
  useMutation,
  useMutationState,
  useQuery,
} from '@tanstack/react-query';
import { useLiveUpdates } from 'halod/react';

export type Project = { id: number; name: string; last: number; read: number };
export type Issue = { id: number; title: string; status: string; version: number; deleted?: true };
type ChatMessage = { number: number; author: string; text: string };
type Move = { id: number; status: string };

// The queries need no fetch at a focus or a reconnect.
export const queryClient = new QueryClient({ defaultOptions: { queries: { staleTime: Infinity } } });

export async function api<T>(method: string, path: string, body?: object): Promise<T> {
  const headers = { 'content-type': 'application/json' };
  const response = await fetch(`/api${path}`, { method, headers, body: body ? JSON.stringify(body) : null });
  if (!response.ok) throw new Error(`${method} ${path} failed with status ${response.status}`);
  return response.json();
}

/** All of the user's projects and their unread counts, with one subscription. */
export function useProjects(user: string) {
  const query = queryOptions({ queryKey: ['projects'], queryFn: () => api<Project[]>('GET', '/projects') });
  useLiveUpdates(`@${user}`, {
    queryClient,
    queryKey: query.queryKey,
    apply: (rows, { data }) => patch(rows, data as Partial<Project>),
  });
  return useQuery(query);
}

/** If the user was added or removed, the result is `undefined`, and the list is fetched again. */
function patch(rows: Project[], change: Partial<Project>): Project[] | undefined {
  if ('user' in change) return undefined;
  return rows.map((row) => (row.id === change.id ? { ...row, ...change } : row));
}

export function useIssues(project: number) {
  const query = queryOptions({
    queryKey: ['issues', project],
    queryFn: () => api<Issue[]>('GET', `/projects/${project}/issues`),
  });
  useLiveUpdates(`board:${project}`, {
    queryClient,
    queryKey: query.queryKey,
    apply: (rows, { data }) => upsert(rows, data as Issue),
  });
  return useQuery(query);
}

function upsert(rows: Issue[], row: Issue): Issue[] {
  const others = rows.filter(({ id }) => id !== row.id);
  return row.deleted ? others : [...others, row].sort((a, b) => a.id - b.id);
}

/** Shows each move over the rows until it fails or its message arrives. It never writes to the cache. */
export function useMoves(project: number, rows: Issue[]) {
  const move = useMutation({
    mutationKey: ['move'],
    mutationFn: ({ id, status }: Move) => api<Issue | null>('PATCH', `/projects/${project}/issues/${id}`, { status }),
    scope: { id: 'move' }, // sends them in order
  });
  const moves = useMutationState<MutationState<Issue | null, Error, Move>>({ filters: { mutationKey: ['move'] } });
  const shown = rows.map((row) => {
    const open = moves.filter(({ status, data }) => status === 'pending' || (data && data.version > row.version));
    return { ...row, ...open.findLast(({ variables }) => variables?.id === row.id)?.variables };
  });
  return { move, shown };
}

/** Each page has the newest message first. */
export function useChat(project: number) {
  const query = infiniteQueryOptions({
    queryKey: ['chat', project],
    queryFn: ({ pageParam }) => api<ChatMessage[]>('GET', `/projects/${project}/messages?before=${pageParam || ''}`),
    initialPageParam: 0,
    getNextPageParam: (page) => page.slice(-1).find(({ number }) => number > 1)?.number,
  });
  useLiveUpdates(`chat:${project}`, {
    queryClient,
    queryKey: query.queryKey,
    apply: (chat, { data }) => prepend(chat, data as ChatMessage),
  });
  return useInfiniteQuery(query);
}

function prepend<Chat extends InfiniteData<ChatMessage[]>>(chat: Chat, message: ChatMessage): Chat {
  const [newest = [], ...older] = chat.pages;
  if (message.number <= (newest[0]?.number ?? 0)) return chat;
  return { ...chat, pages: [[message, ...newest], ...older] };
}

/** Without `apply`, a message makes the query fetch again. That is enough for data that seldom changes. */
export function useMembers(project: number) {
  const queryKey = ['members', project];
  useLiveUpdates(`members:${project}`, { queryClient, queryKey });
  return useQuery({ queryKey, queryFn: () => api<{ name: string }[]>('GET', `/projects/${project}/members`) });
}
