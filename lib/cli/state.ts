/** `halod state`: prints the value of each key of a channel, or of all channels that match a pattern. */

import { exactJson } from '../client/long-numbers.js';
import { checkArgument } from './arguments.js';
import { UsageError } from './failure.js';
import { colour, escaped, note, printLine } from './output.js';
import { type CommonOptions, getExact, pathOf } from './request.js';

interface StateOptions extends CommonOptions {
  /** Instead of a channel: all that match this pattern. */
  readonly match?: string;
}

type Values = Record<string, unknown>;

export async function runState(channel: string | undefined, options: StateOptions): Promise<void> {
  const { match } = options;
  if (channel !== undefined && match === undefined) return showChannel(channel, options);
  if (channel === undefined && match !== undefined) return showPattern(match, options);
  throw new UsageError('name either a channel or, with --match, a pattern');
}

async function showChannel(channel: string, options: CommonOptions): Promise<void> {
  checkArgument('channel', channel);
  const answer = await getExact<{ state: Values; gap: boolean }>(options, pathOf('state', channel));
  if (options.json) return printLine(escaped(exactJson(answer)));
  printValues(answer.state);
  const hint = channel.includes('*') ? '; this is one channel with a * in its name; for a pattern, use --match' : '';
  if (answer.gap) note('values may be missing, because all nodes that held the channel have failed');
  else if (Object.keys(answer.state).length === 0) note(`the channel has no keys${hint}`);
}

async function showPattern(match: string, options: CommonOptions): Promise<void> {
  checkArgument('channel', match, '--match');
  const path = `/v1/state?${new URLSearchParams({ match })}`;
  const answer = await getExact<{ state: Record<string, Values> }>(options, path);
  if (options.json) return printLine(escaped(exactJson(answer)));
  const channels = Object.keys(answer.state).sort();
  for (const channel of channels) printValues(answer.state[channel]!, `${colour('cyan', escaped(channel))}  `);
  if (channels.length === 0) note('no channel that matches has keys');
}

function printValues(values: Values, prefix = ''): void {
  for (const [key, value] of Object.entries(values))
    printLine(`${prefix}${colour('bold', escaped(key))}  ${escaped(exactJson(value))}`);
}
