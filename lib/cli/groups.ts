/** `halod groups`: the groups of workers, and how far behind each is. */

import type { GroupInfo } from '../wire/client/groups.js';
import { escaped, formatCount, formatTable, printJson, printLine, rightAligned } from './output.js';
import { type CommonOptions, call } from './request.js';

export async function runGroups(options: CommonOptions): Promise<void> {
  const groups = await getGroups(options);
  if (options.json) printJson({ groups });
  else for (const line of groups.length === 0 ? ['there are no groups'] : formatGroups(groups)) printLine(line);
}

export async function getGroups(options: CommonOptions): Promise<GroupInfo[]> {
  return (await call<{ groups: GroupInfo[] }>(options, '/v1/groups')).groups;
}

export function formatGroups(groups: readonly GroupInfo[]): string[] {
  return formatTable(
    ['group', ...rightAligned('lag', 'leased', 'set aside'), 'node', 'reads'],
    groups.map((group) => [
      escaped(group.name),
      ...[group.lag, group.leased, group.setAside].map(formatCount),
      escaped(group.node),
      escaped(describeChannels(group)),
    ]),
  );
}

/** Says "pattern" or "channel", because the name of a channel may contain a `*` too. */
function describeChannels(group: GroupInfo): string {
  if ('match' in group) return `pattern ${group.match}`;
  return `${group.channels.length === 1 ? 'channel' : 'channels'} ${group.channels.join(', ')}`;
}
