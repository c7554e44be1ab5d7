/** `halod state`: prints the value of each key of a channel. */
import { checkArgument } from './arguments.js';
import { exactJson, parseWithLongNumbers } from './long-numbers.js';
import { colour, escaped, note, printLine } from './output.js';
import { type CommonOptions, call, pathOf } from './request.js';

interface StateAnswer {
  readonly state: Record<string, unknown>;
  readonly gap: boolean;
}

export async function runState(channel: string, options: CommonOptions): Promise<void> {
  checkArgument('channel', channel);
  const answer = await call<StateAnswer>(options, pathOf('state', channel), undefined, 'GET', parseWithLongNumbers);
  if (options.json) return printLine(escaped(exactJson(answer)));
  const values = Object.entries(answer.state);
  for (const [key, value] of values) printLine(`${colour('bold', escaped(key))}  ${escaped(exactJson(value))}`);
  if (answer.gap) note('values may be missing, because all nodes that held the channel have failed');
  else if (values.length === 0) note('the channel has no keys');
}
