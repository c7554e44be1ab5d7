/** What the views of the console share. Each has a `<template>` of its name, and an address such as `#/channel?name=room:1`. */

import { formatAge } from '../base/units.js';
import type { ClusterInfo } from '../core/cluster/cluster-info.js';
import type { SourceStatus } from '../node/services/sources/status.js';
import type { ClusterWide, UserIncident } from '../wire/client/inspection.js';
import { withQuery } from './api.js';
import { byId, type Content, element, link, show, table } from './text.js';

const ROWS_SHOWN = 50;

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

/** Sets up the filter of a list. Returns the query for the node, and a function that links to the page after this one. */
export function bindList(view: string, query: URLSearchParams) {
  bindToAddress('filter', view, query);
  const [match, sort] = [query.get('match') ?? '', byId<HTMLSelectElement>('sort').value];
  // most people type a part of a name
  const pattern = match === '' || match.includes('*') ? match : `*${match}*`;
  return {
    options: { match: pattern, sort, after: query.get('after') ?? '', limit: String(ROWS_SHOWN) },
    nextLink: (after: string | null): Content =>
      after === null ? '' : link(addressOf(view, { match, sort, after }), 'Next page'),
  };
}

/** Binds a form to an action. The user must confirm `question` first. `act` resolves with the text to show afterwards. */
export function bindAction(
  id: string,
  question: (value: string) => string,
  act: (value: string) => Promise<string>,
): void {
  const [form, dialog, outcome] = [byId(id), byId<HTMLDialogElement>('confirm'), byId('outcome')];
  form.addEventListener('submit', (event) => {
    event.preventDefault();
    const value = form.querySelector('input')?.value ?? '';
    show('question', question(value));
    show('confirmed', form.querySelector('button')!.textContent!);
    dialog.returnValue = '';
    dialog.onclose = async () => {
      if (dialog.returnValue === 'yes')
        outcome.textContent = await act(value).catch((error: Error) => `Failed: ${error.message}`);
    };
    dialog.showModal();
  });
}
