/**
 * The web console of a node: the health and nodes of the cluster, message rates, and a live view of any channel.
 * It only uses public interfaces: `GET /v1/cluster`, `/v1/sources`, `/metrics` and halod/client. Text is never inserted as HTML.
 */
import type { ClusterInfo, NodeInfo } from '../../core/api.js';
import { countOf, isLive } from './cluster.js';
import { type HealthNote, healthOf } from './health.js';
import { apiHeaders, apiKey, startKeyForm } from './key.js';
import { RateMeter } from './rates.js';
import { showSources } from './sources.js';
import { fact, textElement } from './text.js';
import { startViewer } from './viewer.js';

const REFRESH_INTERVAL_MS = 1_000;
const TIMEOUT_MS = 5_000;
const COLOURS = 8;

const meter = new RateMeter();
const byId = (id: string): HTMLElement => document.getElementById(id)!;

async function refresh(): Promise<void> {
  const notes = await load().catch((error: Error): HealthNote[] => {
    const advice = `Check that it runs, or open the console of another node. (${error.message})`;
    return [{ level: 'bad', title: 'This node does not answer', advice }];
  });
  showHealth(notes);
  const rates = await meter.read('', apiHeaders(), TIMEOUT_MS);
  byId('figure-published').textContent = rates ? format(rates.published) : '–';
  byId('figure-delivered').textContent = rates ? format(rates.delivered) : '–';
}

/** Shows the cluster. If it cannot be read, what was shown before stays, marked as stale. */
async function load(): Promise<HealthNote[]> {
  let isStale = true;
  try {
    const answer = await fetch('/v1/cluster', { headers: apiHeaders(), signal: AbortSignal.timeout(TIMEOUT_MS) });
    byId('key').hidden = answer.status !== 401 && answer.status !== 403;
    if (!byId('key').hidden) {
      const title = apiKey() === null ? 'This cluster needs its API key' : 'This is not the API key of the cluster';
      return [{ level: 'warn', title, advice: 'Enter the value of --api-key. It is kept until you close this tab.' }];
    }
    if (!answer.ok) throw new Error(await reasonOf(answer));
    const cluster = (await answer.json()) as ClusterInfo;
    show(cluster);
    isStale = false;
    return healthOf(cluster, await showSources());
  } finally {
    document.body.classList.toggle('stale', isStale);
  }
}

function showHealth(notes: readonly HealthNote[]): void {
  const list = byId('notes');
  // screen readers announce each change
  if (list.dataset['shown'] === JSON.stringify(notes)) return;
  list.dataset['shown'] = JSON.stringify(notes);
  byId('health').dataset['level'] = notes[0]!.level;
  const items = notes.map(({ level, title, advice }) => {
    const item = document.createElement('li');
    item.append(textElement('b', title, level), ' ', textElement('span', advice));
    return item;
  });
  list.replaceChildren(...items);
}

function show({ cluster: name, nodes, slots, copies, iteration, self, wanted }: ClusterInfo): void {
  // nodes get their colours in the order of their start, as in the demo
  const members = [...nodes]
    .sort((a, b) => a.generation - b.generation)
    .map((node, index) => ({ node, colour: `var(--node-${index % COLOURS})` }))
    .filter(({ node }) => node.state !== 'left');
  const live = nodes.filter(isLive);
  byId('cluster-name').textContent = name;
  byId('figure-nodes').textContent =
    live.length === members.length ? String(live.length) : `${live.length} of ${members.length}`;
  byId('figure-clients').textContent = format(live.reduce((sum, node) => sum + Math.max(0, node.connections), 0));
  byId('table').textContent = `${countOf(slots, 'slot')}, each on ${countOf(copies, 'node')} · table ${iteration}`;
  byId('wanted').textContent = `${countOf(wanted.nodes, 'node')} wanted: ${wanted.why}`;
  byId('bar').replaceChildren(...members.map(({ node, colour }) => patch(colour, percentOf(node.slots, slots))));
  byId('nodes').replaceChildren(...members.map(({ node, colour }) => row(node, colour, slots, node.id === self)));
}

function patch(colour: string, width = ''): HTMLElement {
  const element = document.createElement('i');
  Object.assign(element.style, { background: colour, width });
  return element;
}

function row(node: NodeInfo, colour: string, slots: number, isSelf: boolean): HTMLTableRowElement {
  const id = textElement('td', node.id, 'id');
  id.prepend(patch(colour));
  if (isSelf) id.append(textElement('small', ' this node', 'quiet'));
  const address = textElement('td', '', 'address');
  const link = textElement('a', node.url) as HTMLAnchorElement;
  // A node chooses its own URL, which might be `javascript:…`, so only http and https URLs become links.
  if (/^https?:\/\//.test(node.url)) link.href = `${node.url}/console`;
  address.append(link);
  const line = document.createElement('tr');
  line.append(
    id,
    textElement('td', node.state, `state ${node.state === 'alive' ? 'good' : isLive(node) ? 'warn' : 'bad'}`),
    address,
    fact('slots', `${format(node.slots)} (${percentOf(node.slots, slots)})`),
    fact('clients', clientsOf(node)),
    fact('weight', String(node.weight)),
    fact('zone', node.zone),
    fact('version', node.version),
  );
  return line;
}

/** Empty for a dead node. */
function clientsOf(node: NodeInfo): string {
  if (!isLive(node)) return '';
  return node.connections < 0 ? '?' : format(node.connections);
}

function percentOf(part: number, whole: number): string {
  return `${((100 * part) / whole).toFixed(1)}%`;
}

function format(n: number): string {
  return n.toLocaleString('en', { maximumFractionDigits: n < 10 ? 1 : 0 });
}

async function reasonOf(answer: Response): Promise<string> {
  try {
    return ((await answer.json()) as { error: { message: string } }).error.message;
  } catch {
    return `status ${answer.status}`;
  }
}

async function keepRefreshing(): Promise<void> {
  for (;;) {
    if (!document.hidden) await refresh();
    await new Promise((resolve) => setTimeout(resolve, REFRESH_INTERVAL_MS));
  }
}

startKeyForm(byId('key') as HTMLFormElement, byId('key-value') as HTMLInputElement);
startViewer();
void keepRefreshing();
