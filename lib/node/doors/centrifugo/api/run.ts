/** Runs the commands of one request in their order. Publishes that follow each other are stored together, which saves round trips. */
import type { PublishItem } from '../../../../wire/client.js';
import { ERROR } from '../errors.js';
import { METHODS } from './methods.js';
import type { Params } from './params.js';
import { type Caller, messageOf, publishAll } from './publishing.js';
import { type ApiReply, failure } from './reply.js';

export interface ApiCommand {
  readonly method: string;
  readonly params: Params;
}

/** Once the results of a request are this large, its further commands fail, because a short batch can ask for gigabytes of history. */
const RESULT_BYTES_MAX = 64 * 1024 * 1024;
const TOO_LARGE = failure({ code: 'too-large', message: 'the answer is too large; send fewer commands at a time' });

/** Unless `isParallel`, a message waits until the one before it in its channel is stored, because only that keeps their order. */
export async function runCommands(
  commands: readonly ApiCommand[],
  isParallel: boolean,
  caller: Caller,
): Promise<ApiReply[]> {
  const replies = new Array<ApiReply>(commands.length);
  const waiting = new WaitingMessages(replies, caller);
  let resultBytes = 0;
  for (const [index, { method, params }] of commands.entries()) {
    try {
      if (method === 'publish') {
        const message = messageOf(params, params.text('channel'));
        if (!isParallel && waiting.has(message.channel)) await waiting.publish();
        waiting.add(index, message);
        continue;
      }
      await waiting.publish();
      const reply = resultBytes > RESULT_BYTES_MAX ? TOO_LARGE : await runMethod(method, params, caller);
      if ('result' in reply) resultBytes += reply.result.length;
      replies[index] = reply;
    } catch (error) {
      replies[index] = failure(caller.context.boundary.handleError(error));
    }
  }
  await waiting.publish();
  return replies;
}

async function runMethod(method: string, params: Params, caller: Caller): Promise<ApiReply> {
  const run = METHODS.get(method);
  if (run === undefined) return { error: ERROR.methodNotFound };
  return { result: await run(params, caller) };
}

class WaitingMessages {
  readonly #replies: ApiReply[];
  readonly #caller: Caller;
  readonly #channels = new Set<string>();
  readonly #messages: PublishItem[] = [];
  /** For each message, the place of its reply. */
  readonly #indexes: number[] = [];

  constructor(replies: ApiReply[], caller: Caller) {
    this.#replies = replies;
    this.#caller = caller;
  }

  has(channel: string): boolean {
    return this.#channels.has(channel);
  }

  add(index: number, message: PublishItem): void {
    this.#channels.add(message.channel);
    this.#messages.push(message);
    this.#indexes.push(index);
  }

  async publish(): Promise<void> {
    this.#channels.clear();
    const indexes = this.#indexes.splice(0);
    const replies = await publishAll(this.#messages.splice(0), this.#caller);
    for (const [i, reply] of replies.entries()) this.#replies[indexes[i]!] = reply;
  }
}
