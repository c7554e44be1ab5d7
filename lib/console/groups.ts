/** The list of the groups of workers. */
import { DEAD_LETTER_PREFIX, type GroupInfo } from '../wire/client/groups.js';
import type { ChannelList } from '../wire/client/inspection.js';
import { get } from './api.js';
import { type Content, element, formatNumber, link, nodeElement, numeric, show, table } from './text.js';
import { addressOf, channelLink, joined, type OpenView, ROWS_MAX, showMissingNodes } from './view.js';

export const openGroups: OpenView = () => async () => {
  const [{ groups }, deadLetters] = await Promise.all([
    get<{ groups: GroupInfo[] }>('groups'),
    get<ChannelList>('channels', { match: `${DEAD_LETTER_PREFIX}*`, limit: String(ROWS_MAX) }),
  ]);
  const rows = groups.map(({ name, node, lag, leased, delay, delayed, setAside, ...reads }) => [
    name,
    'match' in reads
      ? link(addressOf('channels', { match: reads.match }), reads.match)
      : joined(reads.channels.map(channelLink)),
    nodeElement(node),
    element(lag > 0 && leased === 0 ? 'span.warn' : 'span', formatNumber(lag)),
    formatNumber(leased),
    delay ? `${formatNumber(delayed)} by ${delay} s` : '-',
    countIn(deadLetters, DEAD_LETTER_PREFIX + name),
    formatNumber(setAside),
  ]);
  return () => {
    const titles = [
      'group',
      'reads',
      'node',
      ...numeric('lag', 'leased', 'delayed', 'dead letters now', 'failed so far'),
    ];
    show('groups', table(titles, rows, 'There are no groups of workers.'));
    showMissingNodes(deadLetters);
  };
};

/** The number of messages in the channel, as a link to them. It is unknown if an incomplete list lacks the channel. */
function countIn({ channels, next, missing }: ChannelList, name: string): Content {
  const count = channels.find(({ channel }) => channel === name)?.messages ?? 0;
  if (count === 0 && next === null && missing.length === 0) return '0';
  return link(addressOf('channel', { name }), count === 0 ? '?' : formatNumber(count));
}
