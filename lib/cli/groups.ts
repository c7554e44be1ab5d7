/** `halod groups`: the groups of workers, and how far behind each is. `halod groups retry` runs dead letters again. */

import type { RetriedPage } from '../core/features/groups/dead-letter-retry.js';
import type { GroupInfo } from '../wire/client/groups.js';
import { UsageError } from './failure.js';
import { escaped, formatCount, formatTable, printJson, printLine, rightAligned } from './output.js';
import { type CommonOptions, call } from './request.js';

export async function runGroups(
  action: string | undefined,
  name: string | undefined,
  options: CommonOptions,
): Promise<void> {
  if (action === 'retry' && name !== undefined) return retryDeadLetters(name, options);
  if (action !== undefined) throw new UsageError('call it as halod groups, or as halod groups retry NAME');
  const groups = await getGroups(options);
  if (options.json) printJson({ groups });
  else for (const line of groups.length === 0 ? ['there are no groups'] : formatGroups(groups)) printLine(line);
}

async function retryDeadLetters(name: string, options: CommonOptions): Promise<void> {
  let [retried, skipped] = [0, 0];
  for (let after: string | null = ''; after !== null;) {
    const page: RetriedPage = await call(options, `/v1/groups/${encodeURIComponent(name)}/retry`, { after });
    retried += page.retried;
    skipped += page.skipped;
    after = page.next;
  }
  if (options.json) return printJson({ name, retried, skipped });
  printLine(`dead letters that ${escaped(name)} runs again: ${formatCount(retried)}`);
  if (skipped > 0)
    printLine(`dead letters that stay, because they hold no job of its channels: ${formatCount(skipped)}`);
}

export async function getGroups(options: CommonOptions): Promise<GroupInfo[]> {
  return (await call<{ groups: GroupInfo[] }>(options, '/v1/groups')).groups;
}

export function formatGroups(groups: readonly GroupInfo[]): string[] {
  return formatTable(
    ['group', ...rightAligned('lag', 'leased', 'delayed', 'failed so far'), 'node', 'reads'],
    groups.map((group) => [
      escaped(group.name),
      ...[group.lag, group.leased].map(formatCount),
      group.delay ? `${formatCount(group.delayed)} by ${formatCount(group.delay)} s` : '-',
      formatCount(group.setAside),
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
