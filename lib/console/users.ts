/** The list of users, and the view of one. */

import { formatAge, formatSize } from '../base/units.js';
import type { RevocationResult } from '../core/clients/access/spread.js';
import type { Explanation, UserInfo, UserList } from '../wire/client/inspection.js';
import { call, get } from './api.js';
import { countOf } from './cluster.js';
import { element, formatNumber, nodeElement, numeric, show, table } from './text.js';
import {
  bindAction,
  bindList,
  bindToAddress,
  channelLink,
  incidentTable,
  joined,
  type OpenView,
  showMissingNodes,
  userLink,
} from './view.js';

export const openUsers: OpenView = (query) => {
  const { options, pageOf } = bindList('users', query);
  bindToAddress('why', 'user', new URLSearchParams());
  return async () => {
    const list = await get<UserList>('users', options);
    const page = pageOf(list.users, list.next);
    const rows = page.rows.map(({ user, connections, backlog }) => [
      userLink(user),
      formatNumber(connections),
      element(backlog > 0 ? 'span.warn' : 'span', formatSize(backlog)),
    ]);
    return () => {
      show('list', table(['user', ...numeric('connections', 'backlog')], rows, 'No connected user matches.'));
      const counts = `${countOf(rows.length, 'user')} shown · ${countOf(list.anonymous, 'anonymous connection')}`;
      show('count', counts, ...page.links);
      show('problems', incidentTable(list.problems, 'No refusal, gap or unusual disconnect in the last hour.'));
      showMissingNodes(list);
    };
  };
};

export const openUser: OpenView = (query) => {
  const [user, channel] = [query.get('name') ?? '', query.get('channel') ?? ''];
  show('name', user);
  bindToAddress('why', 'user', query);
  bindActions(user);
  return async () => {
    const [info, why] = await Promise.all([
      get<UserInfo>('users/', { user }),
      channel === '' ? null : get<Explanation>('why', { user, channel }),
    ]);
    const rows = info.connections.map(({ transport, node, channels, ageMs, backlog }) => [
      element('span.short', transport),
      nodeElement(node),
      joined(channels.map(channelLink)),
      formatAge(ageMs),
      formatSize(backlog),
    ]);
    const incidents = [...info.refusals, ...info.gaps, ...info.disconnects].sort((a, b) => b.time - a.time);
    return () => {
      show('verdict', why === null ? '' : element(`p.${why.reason === 'receiving' ? 'good' : 'warn'}`, why.message));
      const titles = ['transport', 'node', 'channels', ...numeric('age', 'backlog')];
      show('connections', table(titles, rows, 'Not connected.'));
      show('problems', incidentTable(incidents, 'None in the last hour.', { hasUsers: false }));
      showMissingNodes(info);
    };
  };
};

function bindActions(user: string): void {
  const name = JSON.stringify(user);
  const revoke = async (what: string, body: object): Promise<string> => {
    const { nodes, missing } = await call<RevocationResult>('POST', what, JSON.stringify(body));
    return `done on ${countOf(nodes, 'node')}${missing > 0 ? `; ${missing} more did not confirm it` : ''}`;
  };
  bindAction('kick', (channel) => ({
    question: `Kick ${name} from ${JSON.stringify(channel)}? It takes a later token, or your app's consent, to come back.`,
    title: `Kick ${name} from ${JSON.stringify(channel)}`,
    run: () => revoke('kick', { user, channel }),
  }));
  bindAction('disconnect', () => ({
    question: `End all connections of ${name}? The user may connect again.`,
    title: `End all connections of ${name}`,
    run: () => revoke('disconnect', { user }),
  }));
}
