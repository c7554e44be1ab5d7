/** Builds DOM elements from untrusted text, which must neither become HTML nor reorder the text around it. */

import { escapeControls } from '../base/control-characters.js';
import { exactJson } from '../client/long-numbers.js';
import { countOf, nodeName } from './cluster.js';

const JSON_STRING = /("(?:[^"\\]|\\.)*")/;
const JSON_LENGTH_MAX = 2_000;
const BYTES_SHOWN = 64;

export type Content = Node | string;

const NUMERIC_MARK = '>';
/** Marks titles for `table` as those of numeric columns. */
export const numeric = (...titles: string[]): string[] => titles.map((title) => NUMERIC_MARK + title);

/** `tag` may be followed by classes, as in `span.quiet`. */
export function element(tag: string, ...children: Content[]): HTMLElement {
  const [name, ...classes] = tag.split('.');
  const created = document.createElement(name!);
  if (classes.length > 0) created.className = classes.join(' ');
  created.append(...children.map((child) => (typeof child === 'string' ? escapeControls(child) : child)));
  return created;
}

export function link(href: string, text: string): HTMLElement {
  return Object.assign(element('a', element('bdi', text)), { href });
}

/** A node's id, with its name in bold. Logs and commands use the whole id. */
export function nodeElement(id: string): HTMLElement {
  const name = nodeName(id);
  return element('code.short', element('b', name), element('span.quiet', id.slice(name.length)));
}

/** The data of a message, or the value of a key. */
export function dataElement(data: unknown): HTMLElement {
  if (!(data instanceof Uint8Array)) return jsonElement(data);
  const hex = Array.from(data.subarray(0, BYTES_SHOWN), (byte) => byte.toString(16).padStart(2, '0')).join(' ');
  const size = element('span.quiet', `${countOf(data.length, 'byte')}: `);
  return element('span', size, element('code', data.length > BYTES_SHOWN ? `${hex} …` : hex));
}

/** Each string is isolated, because Hebrew or Arabic in one would otherwise reorder the fields after it. */
function jsonElement(data: unknown): HTMLElement {
  const json = exactJson(data ?? null);
  const parts = (json.length > JSON_LENGTH_MAX ? `${json.slice(0, JSON_LENGTH_MAX)}…` : json).split(JSON_STRING);
  return element('code', ...parts.map((part) => element(part.startsWith('"') ? 'bdi' : 'span', part)));
}

/**
 * Narrow screens hide the table's head, and repeat the titles of `numeric` columns in each cell. Without rows, the
 * result is the text `whenEmpty`.
 */
export function table(titles: readonly string[], rows: readonly Content[][], whenEmpty = ''): HTMLElement {
  if (rows.length === 0) return element('p.quiet', whenEmpty);
  const cell = (tag: string, title: string, content: Content): HTMLElement => {
    const created = element(tag, content);
    if (title[0] === NUMERIC_MARK) created.dataset['label'] = title.slice(1);
    return created;
  };
  const head = element('tr', ...titles.map((title) => cell('th', title, title.replace(NUMERIC_MARK, ''))));
  const body = rows.map((row) => element('tr', ...row.map((content, i) => cell('td', titles[i]!, content))));
  return element('table', element('thead', head), element('tbody', ...body));
}

export function byId<T extends HTMLElement = HTMLElement>(id: string): T {
  return document.getElementById(id) as T;
}

/** Changes only what differs, so that a refresh keeps the focus and the selection. The content must have no listeners; none empties the element. */
export function show(id: string, ...content: Content[]): void {
  patchChildren(byId(id), element('div', ...content));
}

function patchChildren(shown: Node, wanted: Node): void {
  const children = [...wanted.childNodes];
  while (shown.childNodes.length > children.length) shown.lastChild!.remove();
  for (const [i, child] of children.entries()) {
    const old = shown.childNodes[i];
    if (old === undefined) shown.appendChild(child);
    else if (old.cloneNode().isEqualNode(child.cloneNode())) patchChildren(old, child);
    else old.replaceWith(child);
  }
}

export function formatNumber(n: number): string {
  return n.toLocaleString('en', { maximumFractionDigits: n < 10 ? 1 : 0 });
}

export function formatClock(time: number): string {
  return new Date(time).toLocaleTimeString('en-GB');
}
