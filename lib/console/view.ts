/** What the views of the console share. Each has a `<template>` of its name, and an address such as `#/channel?name=room:1`. */

import { formatAge } from '../base/units.js';
import type { ClusterInfo } from '../core/cluster/cluster-info.js';
import type { SourceStatus } from '../node/services/sources/status.js';
import type { ClusterWide, UserIncident } from '../wire/client/inspection.js';
import { RefusedCall, withQuery } from './api.js';
import { byId, type Content, element, link, show, table } from './text.js';

const ROWS_SHOWN = 50;
/** The most rows that a node returns. */
export const ROWS_MAX = 1_000;
/** This event on the window makes the console refresh its view at once. */
export const REFRESH_EVENT = 'halod-refresh';

export function refreshNow(): void {
  dispatchEvent(new Event(REFRESH_EVENT));
}

/** What the console reads at each refresh, whatever the view. */
export interface ClusterState {
  readonly cluster: ClusterInfo;
  readonly sources: readonly SourceStatus[];
}

/**
 * Sets up a view whose template is on the page, and returns its refresh function. That function fetches the data, and
 * resolves with a function that renders it. When the user leaves the view, `signal` aborts and rendering is skipped.
 */
export type OpenView = (query: URLSearchParams, signal: AbortSignal) => (state: ClusterState) => Promise<() => void>;

export function addressOf(view: string, query: Readonly<Record<string, string>> = {}): string {
  return withQuery(`#/${view}`, query);
}

export function channelLink(name: string): Content {
  return name === '' ? '' : link(addressOf('channel', { name }), name);
}

/** With a channel, the linked view also explains whether the user receives that channel. */
export function userLink(name: string, channel = ''): Content {
  return name === '' ? element('span.quiet', 'anonymous') : link(addressOf('user', { name, channel }), name);
}

export function joined(items: readonly Content[]): HTMLElement {
  return element('span', ...items.flatMap((item, i) => (i === 0 ? [item] : [', ', item])));
}

export function ago(time: number): string {
  return `${formatAge(Date.now() - time)} ago`;
}

export function showMissingNodes({ missing }: ClusterWide): void {
  const reasons = missing.map(
    ({ node, why }) => `${node} ${why === 'silent' ? 'has not answered' : 'runs an earlier release'}`,
  );
  show('notice', reasons.length === 0 ? '' : `Incomplete: node ${reasons.join(', node ')}.`);
}

export function incidentTable(
  incidents: readonly UserIncident[],
  whenEmpty: string,
  { hasUsers = true } = {},
): HTMLElement {
  const rows = incidents.map(({ time, user, type, action, count, channel, code, message }) => [
    element('span.quiet.short', ago(time)),
    user === '' ? element('span.quiet', 'backend or anonymous') : userLink(user, channel),
    element(
      `span.short.${code === 'closed' ? 'quiet' : 'warn'}`,
      action ? `${action} refused` : type,
      count > 1 ? ` ×${count}` : '',
    ),
    channelLink(channel),
    `${code}: ${message}`,
  ]);
  const titles = ['when', 'user', 'what', 'channel', 'why'];
  const shownOf = <T>(row: T[]): T[] => row.filter((_, i) => hasUsers || titles[i] !== 'user');
  return table(shownOf(titles), rows.map(shownOf), whenEmpty);
}

/** Fills the form from the URL's query. Submitting it navigates to `view`, with the form's fields as the query. */
export function bindToAddress(id: string, view: string, query: URLSearchParams): void {
  const form = byId<HTMLFormElement>(id);
  for (const field of form.querySelectorAll<HTMLInputElement>('[name]'))
    field.value = query.get(field.name) ?? field.value;
  form.querySelector('select')?.addEventListener('change', () => form.requestSubmit());
  form.addEventListener('submit', (event) => {
    event.preventDefault();
    location.hash = addressOf(view, Object.fromEntries(new FormData(form)) as Record<string, string>);
  });
}

/** Sets up the filter of a list. Returns the query for the node, and a function that picks this page from its answer. */
export function bindList(view: string, query: URLSearchParams) {
  bindToAddress('filter', view, query);
  const [match, sort] = [query.get('match') ?? '', byId<HTMLSelectElement>('sort').value];
  // most people type a part of a name
  const pattern = match === '' || match.includes('*') ? match : `*${match}*`;
  // A node has pages only for the order by name. In other orders, the console asks for more rows and skips the first.
  const skip = Math.max(0, Math.trunc(Number(query.get('skip'))) || 0);
  const end = skip + ROWS_SHOWN;
  const limit = sort === 'name' ? end : Math.min(end + 1, ROWS_MAX);
  const linkTo = (text: string, page = {}): Content => link(addressOf(view, { match, sort, ...page }), text);
  const nextLinks = (count: number, after: string | null): Content[] => {
    if (after !== null) return [linkTo('Next page', { after })];
    if (count > end) return [linkTo('Next page', { skip: String(end) })];
    return count === ROWS_MAX ? [linkTo('Sort by name to see all', { sort: 'name' })] : [];
  };
  return {
    options: { match: pattern, sort, after: query.get('after') ?? '', limit: String(limit) },
    pageOf: <Row>(rows: readonly Row[], next: string | null) => ({
      rows: rows.slice(skip, end),
      links: [...(skip > 0 || query.has('after') ? [linkTo('First page')] : []), ...nextLinks(rows.length, next)],
    }),
  };
}

/** A change that the user has asked for. */
export interface ConfirmedAction {
  /** The user must confirm this first. */
  readonly question: string;
  /** The label of the button that confirms it. */
  readonly button: string;
  /** Begins the line with the outcome, as in `Publish to "room"`. */
  readonly title: string;
  /** Resolves with the rest of that line. */
  run(): Promise<string>;
}

/** `actionFor` gets the value of the form's input. */
export function bindAction(id: string, actionFor: (value: string) => Omit<ConfirmedAction, 'button'>): void {
  const form = byId(id);
  form.addEventListener('submit', (event) => {
    event.preventDefault();
    const button = form.querySelector('button')!.textContent;
    confirmAction({ ...actionFor(form.querySelector('input')?.value ?? ''), button });
  });
}

export function confirmAction(action: ConfirmedAction): void {
  const dialog = byId<HTMLDialogElement>('confirm');
  show('question', action.question);
  show('confirmed', action.button);
  dialog.returnValue = '';
  dialog.onclose = () => dialog.returnValue === 'yes' && runAction(action);
  dialog.showModal();
}

/** Each action has a line of its own, because a slow one may end after a later one, or in another view. */
async function runAction({ title, run }: ConfirmedAction): Promise<void> {
  removeFinishedOutcomes();
  const waiting = element('p.waiting', `${title}: waiting for the node…`);
  byId('outcome').append(waiting);
  const outcome = await run().then(
    (result) => element('p.good', `${title}: ${result}.`),
    (error: Error) => {
      const isRefused = error instanceof RefusedCall && error.status < 500;
      const result = isRefused ? 'refused' : 'not confirmed, but it may have taken effect';
      return element('p.bad', `${title}: ${result} (${error.message}).`);
    },
  );
  waiting.replaceWith(outcome);
  refreshNow();
}

export function removeFinishedOutcomes(): void {
  for (const line of document.querySelectorAll('#outcome :not(.waiting)')) line.remove();
}
