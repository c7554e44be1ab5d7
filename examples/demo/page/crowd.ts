/**
 * Shows a card for each node and a dot for each user. The dot sits on the card of the node that serves the user, and travels
 * when the user moves. While no node serves the user, the dot waits inside the halo, the ring that shows the slots.
 */
import { colourIndex, initials } from './palette.js';
import {
  GONE_SHOWN_MS,
  NODES_MAX,
  type NodeStatus,
  type Pulse,
  type PulseNode,
  type PulseUser,
  REMOVAL_RULE,
  SERVING_MIN,
} from './pulse.js';

/** All dots have the largest of these sizes that fits, in pixels. Only the first has room for initials. */
const DOT_SIZES = [32, 20, 14, 10, 6] as const;
/** Space between dots, relative to their size. */
const GAP = 0.2;
/** Waiting dots sit on circles inside the halo: radius of the largest, and distance between two, relative to the halo's width. */
const WAITING_RADIUS = 0.255;
const WAITING_STEP = 0.035;
/** More would cover the text in the middle. Dots that do not fit on the circles overlap on the innermost. */
const WAITING_CIRCLES = 4;
/** In place of a node's number, for users whom no node serves. */
const NO_NODE = 0;
/** Name of the dot for the viewer of the page, who is one of the users. */
export const VIEWER = 'you';

/** A serving node needs no label. */
const STATUS_WORDS: Readonly<Record<NodeStatus, string>> = {
  serving: '',
  draining: 'draining',
  killed: 'killed',
  left: 'left',
};

export interface NodeActions {
  /** undefined if this page may not change the cluster. */
  readonly add: (() => void) | undefined;
  readonly drain: (node: number) => void;
  readonly kill: (node: number) => void;
}

interface Card {
  readonly element: HTMLElement;
  /** The part of the card where the dots sit. */
  readonly seats: HTMLElement;
  readonly drain: HTMLButtonElement;
  readonly kill: HTMLButtonElement;
  /** When the node was first seen to be killed or to have left; 0 before. */
  goneAt: number;
}

export class Crowd {
  readonly #stage: HTMLElement;
  readonly #cards = new Map<number, Card>();
  readonly #dots = new Map<string, HTMLElement>();
  readonly #dotLayer: HTMLElement;
  readonly #cardList: HTMLElement;
  readonly #addButton: HTMLButtonElement;
  readonly #actions: NodeActions;
  #users: readonly PulseUser[] = [];

  constructor(stage: HTMLElement, actions: NodeActions) {
    this.#stage = stage;
    this.#cardList = stage.querySelector('#cards')!;
    this.#dotLayer = stage.querySelector('#dots')!;
    this.#addButton = stage.querySelector('#add')!;
    this.#actions = actions;
    this.#addButton.addEventListener('click', () => runFrom(this.#addButton, () => actions.add?.()));
    new ResizeObserver(() => this.#placeDots()).observe(stage);
  }

  /** `slotCounts`: by id of the owner. `servingUrl`: URL of the node that serves this page. */
  show(
    { nodes, starting }: Pulse,
    users: readonly PulseUser[],
    slotCounts: ReadonlyMap<string, number>,
    allSlots: number,
    servingUrl: string,
  ): void {
    const now = performance.now();
    const serving = nodes.filter((node) => node.status === 'serving');
    for (const node of nodes) {
      const gone = node.status === 'killed' || node.status === 'left';
      const existing = this.#cards.get(node.number);
      if (gone && !existing) continue;
      const card = existing ?? this.#addCard(node);
      card.goneAt ||= gone ? now : 0;
      const owned = gone ? 0 : (slotCounts.get(node.id) ?? 0);
      const servesPage = node.url === servingUrl && !gone;
      card.element.dataset['status'] = node.status;
      card.element.classList.toggle('mine', servesPage);
      setText(card.element, '.state', servesPage && node.status === 'serving' ? 'here' : STATUS_WORDS[node.status]);
      setText(card.element, '.slots', `${owned} slots`);
      setText(card.element, '.people', countOf(users.filter((user) => user.node === node.number).length, 'user'));
      card.element.querySelector<HTMLElement>('.share i')!.style.transform =
        `scaleX(${allSlots === 0 ? 0 : owned / allSlots})`;
      const canLeave = this.#actions.add !== undefined && node.status === 'serving' && serving.length > SERVING_MIN;
      for (const button of [card.drain, card.kill]) {
        button.disabled = !canLeave;
        button.title = serving.length <= SERVING_MIN ? REMOVAL_RULE : '';
      }
      if (card.goneAt > 0 && now - card.goneAt > GONE_SHOWN_MS) {
        card.element.remove();
        this.#cards.delete(node.number);
      }
    }
    const isFull = serving.length + starting >= NODES_MAX;
    this.#addButton.disabled = this.#actions.add === undefined || starting > 0 || isFull;
    this.#addButton.title = isFull ? `The demo runs at most ${NODES_MAX} nodes.` : '';
    setText(this.#stage, '#add', starting > 0 ? 'Starting…' : '+ Add a node');
    this.#users = users;
    this.#placeDots();
  }

  /** Animates the dot of a user who has just sent a message. */
  showSpeaker(nick: string): void {
    this.#dots.get(nick)?.classList.add('speaks');
  }

  #addCard(node: PulseNode): Card {
    const element = document.createElement('article');
    element.className = 'card';
    element.dataset['node'] = colourIndex(node.number);
    element.style.order = String(node.number);
    const header = tag('header');
    const title = tag('h3');
    const word = tag('span', 'wide');
    word.textContent = 'node ';
    title.append(word, node.name);
    header.append(tag('i'), title, tag('span', 'state'));
    const share = tag('div', 'share');
    share.append(tag('i'));
    const facts = tag('div', 'facts');
    title.title = `${node.id} at ${node.url}`;
    facts.append(tag('span', 'slots'), tag('span', 'people'));
    const seats = tag('div', 'seats');
    const buttons = tag('div', 'buttons');
    const drain = tag('button') as HTMLButtonElement;
    drain.textContent = 'Drain';
    drain.addEventListener('click', () => runFrom(drain, () => this.#actions.drain(node.number)));
    const kill = tag('button', 'kill') as HTMLButtonElement;
    kill.textContent = 'kill −9';
    kill.addEventListener('click', () => runFrom(kill, () => this.#actions.kill(node.number)));
    drain.type = 'button';
    kill.type = 'button';
    buttons.append(drain, kill);
    element.append(header, share, facts, seats, buttons);
    this.#cardList.append(element);
    const card = { element, seats, drain, kill, goneAt: 0 };
    this.#cards.set(node.number, card);
    return card;
  }

  /** Places every dot. Reads all sizes before it writes any position, so that the browser computes the layout once. */
  #placeDots(): void {
    const stage = this.#stage.getBoundingClientRect();
    const halo = this.#stage.querySelector('.halo')!.getBoundingClientRect();
    const seats = new Map<number, DOMRect>();
    for (const [number, card] of this.#cards)
      if (card.goneAt === 0) seats.set(number, card.seats.getBoundingClientRect());
    const present = new Set(this.#users.map((user) => user.name));
    for (const [name, dot] of this.#dots) {
      if (present.has(name)) continue;
      dot.remove();
      this.#dots.delete(name);
    }
    const namesByNode = new Map<number, string[]>();
    for (const user of this.#users) {
      const node = seats.has(user.node) ? user.node : NO_NODE;
      namesByNode.set(node, [...(namesByNode.get(node) ?? []), user.name]);
    }
    const fits = (size: number) =>
      [...namesByNode].every(([node, names]) => node === NO_NODE || names.length <= capacityOf(seats.get(node)!, size));
    const size = DOT_SIZES.find(fits) ?? DOT_SIZES.at(-1)!;
    this.#dotLayer.style.setProperty('--dot', `${size}px`);
    this.#dotLayer.dataset['size'] = String(size);
    for (const [node, names] of namesByNode) {
      for (const [index, name] of names.entries()) {
        const dot = this.#dots.get(name) ?? this.#addDot(name);
        const { x, y } = node === NO_NODE ? placeInHalo(halo, index, size) : placeInCard(seats.get(node)!, index, size);
        // whole pixels, because each change starts a transition
        const place = `translate(${Math.round(x - stage.left)}px, ${Math.round(y - stage.top)}px)`;
        if (dot.style.transform !== place) dot.style.transform = place;
        dot.classList.toggle('away', node === NO_NODE);
        dot.dataset['node'] = colourIndex(node);
      }
    }
  }

  #addDot(name: string): HTMLElement {
    const dot = tag('div', 'dot');
    dot.textContent = name === VIEWER ? name : initials(name);
    dot.classList.toggle('you', name === VIEWER);
    for (const end of ['animationend', 'animationcancel'])
      dot.addEventListener(end, () => dot.classList.remove('speaks'));
    this.#dotLayer.append(dot);
    this.#dots.set(name, dot);
    return dot;
  }
}

/** The place of a waiting dot, on a circle between the text in the middle and the inner edge of the halo. */
function placeInHalo(halo: DOMRect, index: number, size: number): { x: number; y: number } {
  const placesPerCircle = Math.floor((halo.width * WAITING_RADIUS * 2 * Math.PI) / (size * (1 + GAP)));
  const angle = (index / placesPerCircle) * 2 * Math.PI;
  const circle = Math.min(WAITING_CIRCLES - 1, Math.floor(index / placesPerCircle));
  const radius = halo.width * (WAITING_RADIUS - WAITING_STEP * circle);
  return {
    x: halo.left + halo.width / 2 + Math.cos(angle) * radius - size / 2,
    y: halo.top + halo.height / 2 + Math.sin(angle) * radius - size / 2,
  };
}

function columnsIn(box: DOMRect, size: number): number {
  return Math.max(1, Math.floor((box.width + GAP * size) / (size * (1 + GAP))));
}

function capacityOf(box: DOMRect, size: number): number {
  return columnsIn(box, size) * Math.floor((box.height + GAP * size) / (size * (1 + GAP)));
}

function placeInCard(box: DOMRect, index: number, size: number): { x: number; y: number } {
  const columns = columnsIn(box, size);
  const step = size * (1 + GAP);
  // dots that do not fit overlap at the lower edge
  const y = Math.min(box.height - size, Math.floor(index / columns) * step);
  return { x: box.left + (index % columns) * step, y: box.top + y };
}

/** Disables the button until the next update of the page. */
function runFrom(button: HTMLButtonElement, action: () => void): void {
  button.disabled = true;
  action();
}

function tag(name: string, className = ''): HTMLElement {
  const element = document.createElement(name);
  if (className !== '') element.className = className;
  return element;
}

function setText(inside: HTMLElement, selector: string, value: string): void {
  const element = inside.querySelector(selector)!;
  if (element.textContent !== value) element.textContent = value;
}

function countOf(n: number, word: string): string {
  return `${n} ${word}${n === 1 ? '' : 's'}`;
}
