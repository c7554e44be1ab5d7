/** `halod locate`: shows which nodes own a channel and hold its copies, from the table of the node that is asked. */
import type { ChannelLocation } from '../core/cluster/cluster-info.js';
import { checkArgument } from './arguments.js';
import { colour, escaped, printJson, printLine } from './output.js';
import { type CommonOptions, call, pathOf } from './request.js';

export async function runLocate(channel: string, options: CommonOptions): Promise<void> {
  checkArgument('channel', channel);
  const answer = await call<ChannelLocation>(options, pathOf('locate', channel));
  if (options.json) return printJson(answer);
  printLine(`${colour('bold', escaped(answer.channel))}  slot ${answer.slot}, iteration ${answer.iteration}`);
  printLine(`  owner  ${colour('green', escaped(answer.owner.url))}  ${escaped(answer.owner.id)}`);
  for (const copy of answer.copies) printLine(`  copy   ${escaped(copy.url)}  ${escaped(copy.id)}`);
}
