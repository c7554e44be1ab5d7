/** `halod subscribe`: prints messages as they arrive, across reconnects to any node, until Ctrl-C or --count. */

import { Client } from '../client/client.js';
import { NODE } from '../client/node-platform.js';
import { isStartWord } from '../wire/after.js';
import { encodeBase64 } from '../wire/base64.js';
import { HalodError } from '../wire/errors.js';
import { parsePosition } from '../wire/position.js';
import { checkArgument } from './arguments.js';
import { CommandError, EXIT, UsageError } from './failure.js';
import { exactJson, exactText, parseWithLongNumbers } from './long-numbers.js';
import { colour, escaped, note, printJson, printLine } from './output.js';
import { type CommonOptions, nodeUrl } from './request.js';

interface SubscribeOptions extends CommonOptions {
  /** `now`, `start` or a position. */
  readonly after: string;
  /** Begin with this many of the newest messages, instead of at `after`. */
  readonly last?: number;
  readonly user?: string;
  /** Stop after this many messages. */
  readonly count?: number;
}

/** The fields that `--json` prints. Messages of the client have more. */
interface PrintedMessage {
  readonly id: string;
  readonly channel: string;
  readonly data: unknown;
  readonly position: string;
  readonly time: number;
}

export async function runSubscribe(channels: readonly string[], options: SubscribeOptions): Promise<number> {
  for (const channel of channels) checkArgument('channel', channel);
  checkArgument('user', options.user ?? '', '--user');
  checkAfter(options.after);
  const client = new Client(
    { ...NODE, parseJson: parseWithLongNumbers },
    [nodeUrl(options.node)],
    credentials(options),
  );
  let messagesLeft = options.count ?? Number.POSITIVE_INFINITY;
  const ended = new Promise<number>((resolve, reject) => {
    const show = (message: PrintedMessage): void => {
      if (messagesLeft === 0) return;
      if (options.json) printLine(escaped(exactJson(printedFieldsOf(message))));
      else
        printLine(
          `${colour('dim', clock(message.time))} ${channels.length > 1 || message.channel.startsWith('@') ? `${colour('cyan', escaped(message.channel))} ` : ''}${escaped(textOf(message.data))}`,
        );
      if (--messagesLeft === 0) resolve(EXIT.done);
    };
    // the client itself emits only messages of the user's own channel, `@user`
    client.on('message', (message) => channels.includes(message.channel) || show(message));
    let openSubscriptions = new Set(channels).size;
    for (const channel of new Set(channels)) {
      const subscription = client.subscribe(
        channel,
        options.last === undefined ? { after: options.after } : { last: options.last },
      );
      subscription.on('message', show);
      subscription.on('gap', (gap) => {
        if (options.json) printJson({ event: 'gap', ...gap });
        else note(colour('yellow', `messages of ${escaped(channel)} are missing here (${gap.reason})`, process.stderr));
      });
      subscription.on('error', (error) => reject(error));
      subscription.on('close', () => {
        // this channel has ended; with --user, the user's own one stays open, because it never ends
        if (--openSubscriptions === 0 && options.user === undefined) resolve(EXIT.done);
      });
    }
    client.on('state', (state) => {
      if (state.state === 'closed' && state.error)
        return reject(new CommandError(state.error.code, state.error.message, state.error.retry));
      // printed even with --json, because otherwise there would be no output while no node answers
      note(colour('dim', `${state.state}${'url' in state ? ` ${state.url}` : ''}: ${state.reason}`, process.stderr));
    });
    for (const signal of ['SIGINT', 'SIGTERM'] as const) process.once(signal, () => resolve(EXIT.done));
    // programs such as `head` close the pipe when they have read enough
    process.stdout.on('error', () => resolve(EXIT.done));
  });
  try {
    return await ended;
  } finally {
    await client.close();
  }
}

function checkAfter(after: string): void {
  if (isStartWord(after)) return;
  try {
    parsePosition(after);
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

function clock(time: number): string {
  return new Date(time).toLocaleTimeString('en-GB');
}
