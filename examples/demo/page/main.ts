/**
 * The page of the demo. It is a client like any other: it connects to one of the nodes, reads the rooms and the demo's state
 * as channels, and asks any live node for the table.
 */

import { Control } from './control.js';
import { Crowd, VIEWER } from './crowd.js';
import { Halo } from './halo.js';
import { LoadSlider } from './load.js';
import { isResting } from './motion.js';
import { colourIndex } from './palette.js';
import {
  type ChatData,
  NODES_MAX,
  PULSE_CHANNEL,
  type Pulse,
  type PulseNode,
  REMOVAL_RULE,
  roomChannel,
  SERVING_MIN,
} from './pulse.js';
import { LINES_KEPT, RoomView } from './rooms.js';
import { startTheme } from './theme.js';
import { showEvents, showTotals } from './totals.js';
import { onUpdate, onUpdatesEnded, watchForTrouble } from './trouble.js';

type ClientModule = typeof import('../../../lib/client/index.js');

/** The fields of `GET /v1/cluster` that this page uses. */
interface Cluster {
  readonly slots: number;
  readonly nodes: readonly {
    readonly id: string;
    readonly url: string;
    readonly state: string;
    readonly slots: number;
  }[];
  /** By slot: index of the owner in `nodes`; -1 for none. */
  readonly owners: readonly number[];
  /** `why`: for example "too much for 2 nodes: …". */
  readonly wanted: { readonly load: { readonly why: string } };
}

const CLUSTER_INTERVAL_MS = 400;
/** Time for a room to load its history. Until then, messages do not flash, and gaps, left by old deleted messages, are hidden. */
const HISTORY_LOAD_MS = 1_500;
/** Every node with a console serves the client as modules, so that pages need no bundler. */
const CLIENT_MODULE = '/console/client/index.js';

const byId = (id: string): HTMLElement => document.getElementById(id)!;

const { connect } = (await import(CLIENT_MODULE)) as ClientModule;
const control = Control.fromLocation();
const halo = new Halo(byId('halo') as HTMLCanvasElement);
const load = new LoadSlider(byId('users') as HTMLInputElement, control);
const crowd = new Crowd(byId('stage'), {
  add: control && (() => void control.post('add')),
  drain: (node) => void control?.post(`drain/${node}`),
  kill: (node) => void control?.post(`kill/${node}`),
});
startTheme(byId('theme'), () => halo.forgetColours());

const viewerNick = `guest-${Math.random().toString(36).slice(2, 6)}`;
let pulse: Pulse | undefined;
let cluster = (await (await fetch('/v1/cluster')).json()) as Cluster;
/** URL of the node that serves this page, or served it last; empty before the first connection. */
let servingUrl = '';
const client = connect([...nodeUrls()], { user: viewerNick });
/** `slot` is -1 until `locate` has found it. */
const rooms = new Map<string, { readonly view: RoomView; slot: number }>();

client.on('state', (state) => {
  const status = byId('status');
  status.dataset['state'] = state.state;
  if (state.state === 'connected') {
    servingUrl = state.url;
    byId('console').setAttribute('href', `${servingUrl}/console`);
  }
  showStatus(state.state);
});

const pulses = client.subscribe(PULSE_CHANNEL, { after: 'now' });
pulses.on('message', (message) => {
  // the console can publish anything to this channel
  if (!Array.isArray(Object(message.data).rooms)) return;
  pulse = message.data as Pulse;
  onUpdate();
  for (const room of pulse.rooms) if (!rooms.has(room)) openRoom(room);
  if (document.hidden) return;
  load.show(pulse.load);
  showTotals(pulse.totals);
  showEvents(byId('events'), pulse.events);
  showCluster();
});
pulses.on('error', onUpdatesEnded);

function openRoom(room: string): void {
  const channel = roomChannel(room);
  const view = new RoomView(room, async (text) => {
    await client.publish(channel, { nick: viewerNick, text } satisfies ChatData);
  });
  rooms.set(room, { view, slot: -1 });
  byId('rooms').append(view.element);
  const subscription = client.subscribe(channel, { last: LINES_KEPT });
  const openedAt = performance.now();
  subscription.on('message', (message) => {
    const data = chatOf(message.data, message.user);
    view.add(message.id, data);
    if (performance.now() - openedAt < HISTORY_LOAD_MS || isResting()) return;
    halo.flash(rooms.get(room)!.slot);
    crowd.showSpeaker(data.nick);
  });
  subscription.on('gap', (gap) => {
    if (performance.now() - openedAt > HISTORY_LOAD_MS) view.addProblem(`messages are missing here (${gap.reason})`);
  });
  subscription.on('deleted', ({ id }) => view.delete(id));
  subscription.on('error', (error) => view.addProblem(`${error.message}; reload the page to join again`));
  void locate(room);
}

/** Anyone can publish anything to a room, for example with `halod publish`. */
function chatOf(data: unknown, user: string | undefined): ChatData {
  const { nick, text, action } = Object(data) as Record<string, unknown>;
  const shown = text ?? data;
  return {
    nick: typeof nick === 'string' ? nick : user || 'anonymous',
    text: typeof shown === 'string' ? shown : JSON.stringify(shown),
    action: action === true,
  };
}

async function locate(room: string): Promise<void> {
  const answer = await ask<{ slot: number }>(`/v1/locate/${encodeURIComponent(roomChannel(room))}`);
  const entry = rooms.get(room);
  if (!answer || !entry) return;
  entry.slot = answer.slot;
}

function nodeWithId(id: string): PulseNode | undefined {
  return pulse?.nodes.find((node) => node.id === id);
}

function showCluster(): void {
  if (!pulse) return;
  const { nodes, owners, slots } = cluster;
  const members = nodes.map((node) => nodeWithId(node.id));
  halo.show(owners.map((owner) => members[owner]?.number ?? 0));
  for (const { view, slot } of rooms.values()) if (slot >= 0) view.showOwner(members[owners[slot]!], slot);
  const slotCounts = new Map(nodes.map((node) => [node.id, node.slots]));
  const you = { name: VIEWER, room: '', node: pulse.nodes.find((node) => node.url === servingUrl)?.number ?? 0 };
  crowd.show(pulse, [...pulse.users, you], slotCounts, slots, servingUrl || location.origin);
  const live = pulse.nodes.filter(isUp).length;
  byId('node-count').textContent = String(live);
  byId('node-word').textContent = live === 1 ? 'node' : 'nodes';
  byId('slot-count').textContent = `${slots.toLocaleString('en')} slots`;
  byId('hint').textContent = hintFor(pulse);
  // without the details after the colon
  byId('needed-nodes').textContent = pulse.minimum > 1 ? '' : cluster.wanted.load.why.replace(/:.*/, '');
  showStatus(byId('status').dataset['state'] ?? '');
}

/** Explains disabled buttons in text, because a phone shows no tooltips. */
function hintFor({ nodes, minimum }: Pulse): string {
  if (!control) return 'To change the cluster, open the address that the demo printed.';
  const serving = nodes.filter(({ status }) => status === 'serving').length;
  if (serving <= SERVING_MIN) return REMOVAL_RULE;
  if (minimum > 1) return `${minimum} nodes stay until you move the slider.`;
  return serving >= NODES_MAX ? `The demo runs at most ${NODES_MAX} nodes.` : 'More users need more nodes.';
}

function showStatus(state: string): void {
  const node = pulse?.nodes.find((candidate) => candidate.url === servingUrl);
  const status = byId('status');
  if (node) status.dataset['node'] = colourIndex(node.number);
  byId('status-text').textContent =
    state === 'connected' && servingUrl !== '' ? `on ${node ? `node ${node.name}` : new URL(servingUrl).host}` : state;
}

/** The nodes that may be up, beginning with the one that serves this page. */
function nodeUrls(): Set<string> {
  const members = cluster.nodes.filter(({ state }) => state !== 'failed' && state !== 'left');
  const urls = [...(pulse?.nodes ?? []).filter(isUp), ...members].map(({ url }) => url);
  return new Set(servingUrl === '' ? urls : [servingUrl, ...urls]);
}

async function ask<T>(path: string): Promise<T | undefined> {
  for (const url of nodeUrls()) {
    try {
      const response = await fetch(url + path, { signal: AbortSignal.timeout(1_500) });
      if (response.ok) return (await response.json()) as T;
    } catch {
      // the next node may answer
    }
  }
  return undefined;
}

function isUp(node: PulseNode): boolean {
  return node.status === 'serving' || node.status === 'draining';
}

async function watchCluster(): Promise<void> {
  for (;;) {
    const answer = document.hidden ? undefined : await ask<Cluster>('/v1/cluster');
    if (answer) {
      cluster = answer;
      showCluster();
      for (const [room, { slot }] of rooms) if (slot < 0) void locate(room);
    }
    await new Promise((resolve) => setTimeout(resolve, CLUSTER_INTERVAL_MS));
  }
}

void watchCluster();
void watchForTrouble(nodeUrls);
