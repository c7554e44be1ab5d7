/** `halod subscribe`: prints messages as they arrive, across reconnects to any node, until Ctrl-C or --count. */

import { HalodError } from '../base/errors.js';
import { Client } from '../client/client.js';
import { exactJson, exactText, parseWithLongNumbers } from '../client/long-numbers.js';
import { NODE } from '../client/node-platform.js';
import type { MissedMessages } from '../reader/backlog.js';
import { encodeBase64 } from '../wire/base64.js';
import type { WireMessage } from '../wire/messages.js';
import { isStartWord } from '../wire/position/after.js';
import { parsePlace } from '../wire/position/pattern-position.js';
import { parsePosition } from '../wire/position/position.js';
import { checkArgument } from './arguments.js';
import { CommandError, UsageError } from './failure.js';
import { colour, escaped, note, noteColour, printJson, printLine } from './output.js';
import { type CommonOptions, nodeUrl, wrongAddressHint } from './request.js';

interface SubscribeOptions extends CommonOptions {
  /** `now`, `start` or a position. */
  readonly after: string;
  /** Begin with this many of the newest messages, instead of at `after`. */
  readonly last?: number;
  readonly user?: string;
  /** Instead of channels: read all that match this pattern. */
  readonly match?: string;
  /** Stop after this many messages. */
  readonly count?: number;
}

/** The fields that `--json` prints. Messages of the client have more. */
type PrintedMessage = Pick<WireMessage, 'id' | 'channel' | 'data' | 'position' | 'time'>;

export async function runSubscribe(channels: readonly string[], options: SubscribeOptions): Promise<void> {
  for (const channel of channels) checkArgument('channel', channel);
  if (options.user !== undefined) checkArgument('user', options.user, '--user');
  const { match, after, last } = options;
  const hasOneSource = match === undefined ? channels.length > 0 : channels.length === 0;
  if (!hasOneSource) throw new UsageError('name either channels or, with --match, a pattern');
  if (match !== undefined && last !== undefined) throw new UsageError('--last does not go with --match; use --after');
  if (match !== undefined) checkArgument('channel', match, '--match');
  checkAfter(after, match === undefined ? parsePosition : parsePlace);
  const platform = { ...NODE, parseJson: parseWithLongNumbers };
  const client = new Client(platform, [nodeUrl(options.node)], credentials(options));
  let printed = 0;
  const ended = new Promise<void>((resolve, reject) => {
    const show = (message: PrintedMessage): void => {
      if (printed === options.count) return;
      const showsChannel = channels.length !== 1 || message.channel.startsWith('@');
      const label = showsChannel ? `${colour('cyan', escaped(message.channel))} ` : '';
      if (options.json) printLine(escaped(exactJson(printedFieldsOf(message))));
      else printLine(`${colour('dim', timeOfDay(message.time))} ${label}${escaped(textOf(message.data))}`);
      printed++;
      if (printed === options.count) resolve();
    };
    // the client emits the messages of the user's own channel `@user`; skip them if a subscription prints them too
    client.on('message', (message) => {
      if (!match?.startsWith('@') && !channels.includes(message.channel)) show(message);
    });
    let openSubscriptions = new Set(channels).size;
    const showGap = (gap: MissedMessages): void => printGap(gap, options);
    if (match !== undefined)
      client.subscribe({ match }, { after }).on('message', show).on('gap', showGap).on('error', reject);
    for (const channel of new Set(channels)) {
      const subscription = client.subscribe(channel, last === undefined ? { after } : { last });
      subscription.on('message', show).on('gap', showGap).on('error', reject);
      subscription.on('close', () => {
        openSubscriptions--;
        // with --user the command keeps running, because the user's own channel never ends
        if (openSubscriptions === 0 && options.user === undefined) resolve();
      });
    }
    client.on('state', (state) => {
      if (state.state === 'closed' && state.error)
        return reject(new CommandError(state.error.code, state.error.message, { retry: state.error.retry }));
      // printed even with --json, because otherwise there would be no output while no node answers
      note(noteColour('dim', `${state.state}${'url' in state ? ` ${state.url}` : ''}: ${escaped(state.reason)}`));
      if (state.reason.includes('404, not from a node')) note(wrongAddressHint(nodeUrl(options.node)));
    });
    for (const signal of ['SIGINT', 'SIGTERM'] as const) process.once(signal, () => resolve());
    // programs such as `head` close the pipe when they have read enough
    process.stdout.on('error', () => resolve());
  });
  await ended.finally(() => client.close());
}

function printGap(gap: MissedMessages, { json, match = '' }: SubscribeOptions): void {
  if (json) return printJson({ event: 'gap', ...gap });
  note(noteColour('yellow', `messages of ${escaped(gap.channel || match)} are missing here (${gap.reason})`));
}

function checkAfter(after: string, throwIfInvalid: (position: string) => unknown): void {
  if (isStartWord(after)) return;
  try {
    throwIfInvalid(after);
  } catch (error) {
    if (!(error instanceof HalodError)) throw error;
    throw new UsageError(`--after must be now, start or the position of a message: ${error.message}`, error.code);
  }
}

function credentials({ token, user, apiKey }: SubscribeOptions) {
  return { ...(apiKey && { apiKey }), ...(token && { token }), ...(user && { user }) };
}

function printedFieldsOf({ id, channel, data, position, time }: PrintedMessage): object {
  if (data instanceof Uint8Array) return { id, channel, data: encodeBase64(data), encoding: 'base64', position, time };
  return { id, channel, data, position, time };
}

function textOf(data: unknown): string {
  if (data instanceof Uint8Array) return `base64:${encodeBase64(data)}`;
  return exactText(data);
}

function timeOfDay(time: number): string {
  return new Date(time).toLocaleTimeString('en-GB');
}
