/** The list of the groups of workers. */
import type { GroupInfo } from '../wire/client/groups.js';
import { get } from './api.js';
import { element, formatNumber, link, nodeElement, numeric, show, table } from './text.js';
import { addressOf, channelLink, joined, type OpenView } from './view.js';

export const openGroups: OpenView = () => async () => {
  const { groups } = await get<{ groups: GroupInfo[] }>('groups');
  const rows = groups.map(({ name, node, lag, leased, setAside, ...reads }) => [
    name,
    'match' in reads
      ? link(addressOf('channels', { match: reads.match }), reads.match)
      : joined(reads.channels.map(channelLink)),
    nodeElement(node),
    element(lag > 0 && leased === 0 ? 'span.warn' : 'span', formatNumber(lag)),
    formatNumber(leased),
    setAside > 0 ? link(addressOf('channel', { name: `#failed:${name}` }), formatNumber(setAside)) : '0',
  ]);
  return () => {
    const titles = ['group', 'reads', 'node', ...numeric('lag', 'leased', 'failed so far')];
    show('groups', table(titles, rows, 'There are no groups of workers.'));
    show('notice');
  };
};
