/**
 * Runs the commands that a backend sends on one connection, in rounds. Messages to different channels share a round,
 * even across calls, which saves round trips between nodes. Messages to the same channel go into successive rounds, to
 * keep their order: publishes to a, b, a run as [a, b], [a]. Any other command runs alone, after all earlier ones.
 */

import { HalodError } from '../../../../../base/errors.js';
import { LIMITS } from '../../../../../base/limits.js';
import type { PublishItem } from '../../../../../wire/messages.js';
import { ERROR } from '../errors.js';
import { checkCommand, METHODS } from './methods.js';
import type { Params } from './params.js';
import { type Caller, messageOf, publishAll, waitForNextStep } from './publishing.js';
import { type ApiReply, failure } from './reply.js';

export interface ApiCommand {
  readonly method: string;
  readonly params: Params;
}

/** Once the results of a call are this large, its further commands fail, because a short batch can ask for gigabytes of history. */
const RESULT_BYTES_MAX = 64 * 1024 * 1024;
const TOO_LARGE = failure({ code: 'too-large', message: 'the answer is too large; send fewer commands at a time' });

type OnReply = (reply: ApiReply) => void;

interface Round {
  readonly messages: PublishItem[];
  readonly onReplies: OnReply[];
  /** A round has either messages or one other command. */
  command?: () => Promise<void>;
}

export class CommandQueue {
  readonly #caller: Caller;
  /** By their numbers, which are consecutive from `#nextToRun`. */
  readonly #waitingRounds = new Map<number, Round>();
  /** The number of the last waiting round that has a message for each channel. */
  readonly #lastRoundByChannel = new Map<string, number>();
  #nextToRun = 0;
  /** The first round that takes new messages. */
  #firstOpen = 0;
  #isRunning = false;

  constructor(caller: Caller) {
    this.#caller = caller;
  }

  /** `isParallel`: the messages of this call need not keep their order among each other. @throws HalodError */
  run(commands: readonly ApiCommand[], { isParallel = false } = {}): Promise<ApiReply[]> {
    const hasLimitedKey = this.#caller.access.rights !== undefined;
    if (hasLimitedKey) this.#checkLimitedCall(commands);
    return new Promise((resolve) => {
      const replies = new Array<ApiReply>(commands.length);
      const channelsOfCall = new Set<string>();
      let [unanswered, resultBytes] = [commands.length, 0];
      if (unanswered === 0) return resolve(replies);
      for (const [index, command] of commands.entries()) {
        const onReply: OnReply = (reply) => {
          replies[index] = reply;
          if ('result' in reply) resultBytes += reply.result.length;
          unanswered--;
          if (unanswered === 0) resolve(replies);
        };
        if (command.method === 'publish') this.#addMessage(command.params, isParallel ? channelsOfCall : null, onReply);
        else
          this.#addCommand(async () => onReply(resultBytes > RESULT_BYTES_MAX ? TOO_LARGE : await this.#call(command)));
      }
      if (!this.#isRunning) void this.#runRounds();
    });
  }

  /** A call with a limited key is refused as a whole, before any of its commands runs. */
  #checkLimitedCall(commands: readonly ApiCommand[]): void {
    if (commands.length > LIMITS.batchMessagesMax)
      throw new HalodError('too-large', `with a limited key, a call has at most ${LIMITS.batchMessagesMax} commands`);
    for (const { method, params } of commands) checkCommand(method, params, this.#caller.access);
  }

  /** `unordered`: in a parallel call, the channels of the call's earlier messages, whose rounds this one may share. */
  #addMessage(params: Params, unordered: Set<string> | null, onReply: OnReply): void {
    let message: PublishItem;
    try {
      message = messageOf(params, params.text('channel'), this.#caller);
    } catch (error) {
      this.#caller.context.stats.publishesRefused++;
      return onReply(this.#failureOf(error));
    }
    const { channel } = message;
    const last = this.#lastRoundByChannel.get(channel);
    const roundsApart = unordered?.has(channel) ? 0 : 1;
    const number = last === undefined ? this.#firstOpen : Math.max(this.#firstOpen, last + roundsApart);
    unordered?.add(channel);
    this.#lastRoundByChannel.set(channel, number);
    const round = this.#roundAt(number);
    round.messages.push(message);
    round.onReplies.push(onReply);
  }

  #addCommand(command: () => Promise<void>): void {
    const number = this.#nextToRun + this.#waitingRounds.size;
    this.#roundAt(number).command = command;
    this.#firstOpen = number + 1;
  }

  #roundAt(number: number): Round {
    if (!this.#waitingRounds.has(number)) this.#waitingRounds.set(number, { messages: [], onReplies: [] });
    return this.#waitingRounds.get(number)!;
  }

  async #runRounds(): Promise<void> {
    this.#isRunning = true;
    for (let isFirst = true; this.#waitingRounds.size > 0; isFirst = false) {
      const number = this.#nextToRun++;
      const { messages, onReplies, command } = this.#waitingRounds.get(number)!;
      this.#waitingRounds.delete(number);
      this.#firstOpen = Math.max(this.#firstOpen, this.#nextToRun);
      for (const { channel } of messages)
        if (this.#lastRoundByChannel.get(channel) === number) this.#lastRoundByChannel.delete(channel);
      const publish = () => publishAll(messages, this.#caller);
      const published = isFirst ? publish() : waitForNextStep(messages, this.#caller.context).then(publish);
      const replies = await published.catch((error) => messages.map(() => this.#failureOf(error)));
      for (const [i, reply] of replies.entries()) onReplies[i]!(reply);
      await command?.();
    }
    this.#isRunning = false;
  }

  async #call({ method, params }: ApiCommand): Promise<ApiReply> {
    const run = METHODS.get(method)?.run;
    try {
      return run === undefined ? { error: ERROR.methodNotFound } : { result: await run(params, this.#caller) };
    } catch (error) {
      return this.#failureOf(error);
    }
  }

  #failureOf(error: unknown): ApiReply {
    return failure(this.#caller.context.boundary.handleError(error));
  }
}
