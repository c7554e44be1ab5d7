/** The chat rooms: the messages with their authors, and an input for new ones. Messages are inserted as text, never as HTML. */
import { colourIndex, initials, personHue } from './palette.js';
import type { ChatData, PulseNode } from './pulse.js';

/** Each new line lays out all others again. */
export const LINES_KEPT = 40;
/** A room whose reader is at most this far from its end scrolls along with new messages. */
const END_PX = 60;
/** In the chat logs that the demo plays, lines such as "ada joins" have this in place of an author. */
const NO_AUTHOR = '===';

export class RoomView {
  readonly element = document.createElement('article');
  readonly #list = document.createElement('ol');
  readonly #where = document.createElement('span');
  #lastNick = '';

  constructor(name: string, publish: (text: string) => Promise<void>) {
    const header = document.createElement('header');
    const title = document.createElement('h2');
    title.textContent = name;
    this.#where.className = 'where';
    header.append(title, this.#where);
    // a list that shrinks would no longer be at its end, and stop scrolling along
    new ResizeObserver(() => this.#list.scrollTo(0, this.#list.scrollHeight)).observe(this.#list);
    this.element.className = 'room';
    this.element.append(header, this.#list, this.#form(name, publish));
  }

  add(id: string, data: ChatData): void {
    const item = document.createElement('li');
    item.dataset['id'] = id;
    const hasSameAuthor = data.nick === this.#lastNick && data.action !== true;
    item.className = `said${hasSameAuthor ? ' more' : ''}${data.action === true ? ' action' : ''}`;
    if (data.nick === NO_AUTHOR) {
      item.className = 'said event';
      item.textContent = data.text;
    } else {
      const text = textElement('p', data.text);
      if (data.action === true) text.prepend(textElement('bdi', data.nick), ' ');
      item.append(avatar(data.nick), textElement('b', data.nick), text);
    }
    this.#lastNick = data.action === true ? '' : data.nick;
    this.#append(item);
  }

  /** `id`: null for all messages. */
  delete(id: string | null): void {
    for (const item of this.#list.querySelectorAll('li')) {
      if (id !== null && item.dataset['id'] !== id) continue;
      // the next line may have relied on this one to name its author
      item.nextElementSibling?.classList.remove('more');
      item.remove();
    }
    this.#lastNick = '';
  }

  addProblem(text: string): void {
    const item = document.createElement('li');
    item.className = 'said problem';
    item.append(textElement('p', text));
    this.#lastNick = '';
    this.#append(item);
  }

  /** Shows which node owns the room's slot. */
  showOwner(node: PulseNode | undefined, slot: number): void {
    const dot = document.createElement('i');
    this.#where.dataset['node'] = colourIndex(node?.number ?? 0);
    this.#where.replaceChildren(dot, node ? `slot ${slot} on ${node.name}` : `slot ${slot}`);
  }

  #append(item: HTMLLIElement): void {
    const list = this.#list;
    const atEnd = list.scrollHeight - list.scrollTop - list.clientHeight < END_PX;
    list.append(item);
    while (list.children.length > LINES_KEPT) list.firstElementChild!.remove();
    if (atEnd) list.scrollTop = list.scrollHeight;
  }

  #form(name: string, publish: (text: string) => Promise<void>): HTMLFormElement {
    const form = document.createElement('form');
    const input = document.createElement('input');
    input.placeholder = 'Say something';
    input.ariaLabel = `Say something in ${name}`;
    input.maxLength = 400;
    input.enterKeyHint = 'send';
    form.append(input);
    form.addEventListener('submit', (event) => {
      event.preventDefault();
      const text = input.value.trim();
      if (text === '') return;
      input.value = '';
      publish(text).catch((error: Error) => {
        input.value ||= text;
        this.addProblem(`not sent: ${error.message}`);
      });
    });
    return form;
  }
}

function avatar(nick: string): HTMLElement {
  const element = textElement('span', initials(nick));
  const hue = personHue(nick);
  element.className = 'avatar';
  element.style.background = `hsl(${hue} 55% 72%)`;
  element.style.color = `hsl(${hue} 60% 18%)`;
  return element;
}

function textElement(tag: string, text: string): HTMLElement {
  const element = document.createElement(tag);
  element.textContent = text;
  return element;
}
