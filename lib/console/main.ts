/** The web console of a node: chooses the view by the address, and refreshes it and the cluster's health. It only uses public calls. */

import type { ClusterInfo } from '../core/cluster/cluster-info.js';
import type { SourceStatus } from '../node/services/sources/status.js';
import { apiKey, ForeignResponse, get, NODE_URL, RefusedCall, removeApiKey, setApiKey } from './api.js';
import { openChannel, openChannels } from './channels.js';
import { openGroups } from './groups.js';
import { type HealthNote, healthOf } from './health.js';
import { openOverview, openSources } from './overview.js';
import { adaptToProxyLogin } from './proxy-login.js';
import { byId, element, show } from './text.js';
import { openUser, openUsers } from './users.js';
import { type ClusterState, type OpenView, REFRESH_EVENT, removeFinishedOutcomes } from './view.js';

const REFRESH_MS = 2_000;
/** The pause after a refresh is this multiple of its duration, within bounds, so that a large cluster is asked less often. */
const PAUSE_FACTOR = 5;
const PAUSE_MS_MAX = 10_000;

const VIEWS = new Map<string, OpenView>([
  ['overview', openOverview],
  ['channels', openChannels],
  ['channel', openChannel],
  ['users', openUsers],
  ['user', openUser],
  ['groups', openGroups],
  ['sources', openSources],
]);

let currentView = new AbortController();

function openView(): void {
  currentView.abort();
  currentView = new AbortController();
  const [, path = '', search] = /^#\/(\w*)(?:\?(.*))?$/.exec(location.hash) ?? [];
  const [name, query] = [VIEWS.has(path) ? path : 'overview', new URLSearchParams(search)];
  const focusedId = document.activeElement?.id ?? '';
  byId<HTMLDialogElement>('confirm').close('');
  byId('view').replaceChildren(byId<HTMLTemplateElement>(`${name}-view`).content.cloneNode(true));
  show('notice');
  removeFinishedOutcomes();
  document.title = `${query.get('name') ?? name} · halod`;
  document.body.dataset['view'] = name;
  for (const tab of document.querySelectorAll<HTMLAnchorElement>('nav a'))
    tab.ariaCurrent = tab.hash.startsWith(`#/${name}`) ? 'page' : null;
  // the element that had the focus may be gone, and the keyboard would have to start at the top of the page
  if (document.activeElement === document.body)
    (document.getElementById(focusedId) ?? byId('view')).focus({ preventScroll: true });
  void keepRefreshing(VIEWS.get(name)!(query, currentView.signal), currentView.signal);
}

async function keepRefreshing(read: ReturnType<OpenView>, signal: AbortSignal): Promise<void> {
  let pause = Promise.withResolvers<void>();
  addEventListener(REFRESH_EVENT, () => pause.resolve(), { signal });
  while (!signal.aborted) {
    // a request that comes while the view is being read skips the next pause, because that read may be too early
    pause = Promise.withResolvers();
    const beganAt = performance.now();
    const state = document.hidden ? undefined : await readCluster(signal);
    if (state === 'needs-key') return;
    if (state !== undefined) {
      const showAnswer = await read(state).catch((error: Error) => () => show('notice', error.message));
      if (!signal.aborted) showAnswer();
    }
    const pauseMs = Math.min(PAUSE_MS_MAX, Math.max(REFRESH_MS, PAUSE_FACTOR * (performance.now() - beganAt)));
    setTimeout(pause.resolve, pauseMs);
    await pause.promise;
  }
}

/** Shows the health. If the cluster cannot be read, what was shown before stays, marked as stale. */
async function readCluster(signal: AbortSignal): Promise<ClusterState | 'needs-key' | undefined> {
  const cluster = await get<ClusterInfo>('cluster').catch((error: Error) => error);
  if (signal.aborted) return undefined;
  const needsKey = cluster instanceof RefusedCall && (cluster.status === 401 || cluster.status === 403);
  byId('key').hidden = !needsKey;
  byId('change-key').hidden = needsKey || apiKey() === null;
  byId('view').hidden = needsKey;
  document.body.classList.toggle('stale', cluster instanceof Error);
  if (cluster instanceof Error) {
    showHealth([needsKey ? askForKey(cluster) : explainFailure(cluster)]);
    if (!needsKey) return undefined;
    byId('key-value').focus();
    return 'needs-key';
  }
  const { sources } = await get<{ sources: SourceStatus[] }>('sources').catch(() => ({ sources: [] }));
  show('cluster-name', cluster.cluster);
  showHealth(healthOf(cluster, sources));
  return { cluster, sources };
}

function askForKey({ message }: Error): HealthNote {
  const title = apiKey() === null ? 'This cluster needs its API key' : 'This is not the API key of the cluster';
  const advice =
    'Enter the value of --api-key (in createNode: apiKey), or a limited key with the right inspect. It is kept until you close this tab.';
  return { level: 'warn', title, advice: `${advice} The node says: ${message}.` };
}

function explainFailure(error: Error): HealthNote {
  if (error instanceof ForeignResponse) {
    const advice = `Reload the page to log in there. Check that it passes on ${NODE_URL}/v1/, and that the node runs.`;
    return { level: 'bad', title: 'A proxy answers instead of the node', advice: `${advice} (${error.message})` };
  }
  const advice = `Check that it runs, or open the console of another node. (${error.message})`;
  return { level: 'bad', title: 'This node does not answer', advice };
}

function showHealth(notes: readonly HealthNote[]): void {
  byId('health').dataset['level'] = notes[0]!.level;
  show('notes', ...notes.map(({ level, title, advice }) => element('li', element(`b.${level}`, title), ' ', advice)));
}

byId('key').addEventListener('submit', (event) => {
  event.preventDefault();
  const input = byId<HTMLInputElement>('key-value');
  setApiKey(input.value.trim());
  input.value = '';
  openView();
});
byId('change-key').addEventListener('click', () => {
  removeApiKey();
  openView();
});
await adaptToProxyLogin();
addEventListener('hashchange', openView);
openView();
