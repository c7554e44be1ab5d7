/** Checks each message of a client before it is stored: first with its channel's schema, then with `onPublish` or `--publish-url`. */

import { HalodError, withSubcode } from '../../../base/errors.js';
import { LIMITS } from '../../../base/limits.js';
import { TIMEOUTS } from '../../../base/timeouts.js';
import { type ParsedChannelOptions, readChannelPatterns } from '../../../config/channel-rules.js';
import type { NodeOptions } from '../../../config/options.js';
import type { Grants } from '../../../core/delivery/grants.js';
import type { AppendRequest } from '../../../core/log/append.js';
import { FairShares } from '../../../core/runtime/memory/fair-shares.js';
import { encodeBase64 } from '../../../wire/base64.js';
import { settingOf } from '../../../wire/channel-settings.js';
import type { AppendResult } from '../../../wire/entry/entry.js';
import { ANONYMOUS, messageIdOf } from '../../../wire/entry/entry.js';
import { type Fields, parseMessages, TOO_DEEP, tooDeep, unescaped } from '../../../wire/json.js';
import type { Data, PublishItem } from '../../../wire/messages.js';
import { checkSize, encodeData } from '../../../wire/payload.js';
import { readStart } from '../../process/net/read-text.js';
import type { Stats } from '../../process/stats.js';
import { readAnswer } from './app-answer.js';
import { withTimeout } from './app-decisions.js';
import { errorOfHook, REFUSED_BY_APP } from './app-errors.js';
import type { OnPublish, Who } from './hooks.js';
import { validate } from './validate.js';

/** An error text is cut here, because it may be a whole page. */
const REASON_CHARACTERS_MAX = 500;
/** Many JSON libraries write a character of one or two bytes as an escape of six. The rest is room for other fields. */
const ANSWER_CHARACTERS_PER_BYTE = 8;
const HOW_TO_ANSWER = 'return nothing to accept a message, { data } to replace its data, or false to refuse it';
const REFUSING_STATUSES = [400, 403, 422];

export interface PublishHookPorts {
  readonly stats: Stats;
  newId(): string;
  publish(message: Omit<AppendRequest, 'done' | 'firstTriedAt'>, ageMs: number): Promise<AppendResult>;
  warn(text: string): void;
}

interface Sender {
  readonly user: string;
  /** JSON, or ''. */
  readonly info?: string | undefined;
  readonly grants: Grants;
}

/** The app did not answer. Unlike a refusal, this makes the client try again. */
class NoAnswer extends HalodError {}

/** Data as JSON text, in which long numbers keep all their digits. */
class JsonText {
  readonly text: string;

  constructor(text: string) {
    this.text = text;
  }
}

export class PublishHook {
  readonly #onPublish: OnPublish | undefined;
  /** The app is asked over HTTP, and gets data as `JsonText`. */
  readonly #isRemote: boolean;
  readonly #rules: readonly ParsedChannelOptions[];
  readonly #hasHookOrSchema: boolean;
  readonly #hasApiKey: boolean;
  readonly #messageSize: number;
  readonly #ports: PublishHookPorts;

  constructor(options: NodeOptions, onPublish: OnPublish | undefined, ports: PublishHookPorts) {
    this.#onPublish = onPublish ?? (options.publishUrl === '' ? undefined : createRemoteHook(options, ports));
    this.#isRemote = this.#onPublish !== onPublish;
    this.#rules = readChannelPatterns(options.channels);
    this.#hasHookOrSchema = this.#onPublish !== undefined || this.#rules.some(({ schema }) => schema !== undefined);
    this.#hasApiKey = options.apiKey.length > 0;
    this.#messageSize = options.messageSize;
    this.#ports = ports;
  }

  appliesTo({ grants }: Sender): boolean {
    // without an API key, clients may have the rights of an app, which must not switch the checks off
    return this.#hasHookOrSchema && !(grants.isApp === true && this.#hasApiKey);
  }

  /** Resolves with the message as it is to be stored. `user`: its sender as readers will see it. @throws HalodError */
  async check(sender: Sender, user: string, item: PublishItem): Promise<PublishItem> {
    // an end without a message skips the hook, unless a client is stopping a stream, which the app may want to refuse
    if (onlyEnds(item) && !item.stopsStream) return item;
    const who = { user: item.as ?? sender.user, info: sender.info ? (JSON.parse(sender.info) as unknown) : undefined };
    return this.#ask(who, item).catch((error: unknown) => this.#acceptIfAlreadyStored(item, user, error));
  }

  /** Checks that the owner has the publisher's earlier messages, which may have passed through another node. @throws HalodError */
  async checkOrder(user: string, item: PublishItem): Promise<void> {
    const { result } = await this.#probe(item, user);
    if (result.ok) return;
    const error = new HalodError(result.code, result.message);
    // Even a probe that is in order fails, because it edits no existing message, so most final errors are ignored. `order` is retryable.
    if (error.retry || error.code === 'publisher-unknown') throw error;
  }

  /** @throws HalodError */
  async #ask(who: Who, sent: PublishItem): Promise<PublishItem> {
    // the hook gets the message's id, so a message without one is given its id now
    const item = sent.id === undefined && sent.seq === undefined ? { ...sent, id: this.#ports.newId() } : sent;
    const { channel, key, replaces, publisher = '', seq = 0 } = item;
    const id = messageIdOf({ explicitId: item.id ?? '', publisher, seq });
    const schema = settingOf(this.#rules, channel, 'schema');
    let changedBy = 'onPublish';
    const findReplacement = async (): Promise<unknown> => {
      const data: unknown = typeof item.data === 'string' ? JSON.parse(item.data) : item.data;
      const keep = item.kind !== 'ephemeral';
      const isRemoval = key !== undefined && keep && data === null;
      const hasNoContent = isRemoval || onlyEnds(item);
      const validated =
        schema === undefined || hasNoContent ? undefined : await validate(schema, data, this.#ports.warn);
      const about = {
        id,
        key,
        replaces,
        keep,
        ...(item.while !== undefined && { while: 'connected' as const }),
        ...(item.ifAbsent && { ifAbsent: true as const }),
        ...(item.stopsStream && onlyEnds(item) && { stop: true as const }),
      };
      const original = this.#isRemote && typeof item.data === 'string' ? new JsonText(item.data) : data;
      const result = await this.#onPublish?.(who, channel, validated === undefined ? original : validated, about);
      const changed = this.#replacementIn(result);
      // a replacement would turn the removal of a key into a write, or add a message to a stopped stream
      if (hasNoContent) return undefined;
      if (changed === undefined) changedBy = 'a schema';
      return changed === undefined ? validated : changed;
    };
    const decision = findReplacement().catch((error: unknown) => this.#throwForAppError(error));
    const replacement = await withTimeout(decision).catch((thrown: unknown) => {
      const error = errorOfHook('onPublish', thrown, 'refused', this.#ports.warn);
      throw error.retry ? withSubcode(error.toBody().subcode, new NoAnswer(error.code, error.message)) : error;
    });
    return replacement === undefined ? item : { ...item, data: this.#encode(replacement, changedBy) };
  }

  /**
   * Handles a refused retry. The app may have accepted the first attempt, at a node that died before acknowledging it. If
   * the owner has the message, this resolves with the probe, which the owner will acknowledge as a duplicate.
   * @throws `error` if the message is not stored, and `unknown` if the owner cannot tell
   */
  async #acceptIfAlreadyStored(item: PublishItem, user: string, error: unknown): Promise<PublishItem> {
    const { id, seq = 0, ageMs = 0 } = item;
    const mayBeRetry = item.kind !== 'ephemeral' && (seq > 0 ? ageMs > 0 : id !== undefined);
    if (!mayBeRetry || error instanceof NoAnswer) throw error;
    const { edit, result } = await this.#probe(item, user);
    const { kind: _, ...plain } = item;
    if (result.ok) return { ...plain, ...edit, key: undefined, while: undefined, ifAbsent: undefined };
    if (result.code === 'unknown')
      throw new HalodError('unknown', `${(error as Error).message}; but an earlier attempt may be stored`);
    const probeError = new NoAnswer(result.code, result.message);
    const isUnanswered = probeError.retry && probeError.code !== 'order';
    throw isUnanswered ? probeError : error;
  }

  /**
   * Finds out whether the owner would see the item as a duplicate or as out of order, without storing anything. The probe
   * is an edit of a nonexistent message, with the item's id and sequence number. The owner checks those two first.
   */
  async #probe(item: PublishItem, user: string) {
    const { channel, id = '', publisher = '', seq = 0, ageMs = 0 } = item;
    const edit = { data: 'null', replaces: this.#ports.newId() };
    const result = await this.#ports.publish({ channel, user, explicitId: id, publisher, seq, ...edit }, ageMs);
    return { edit, result };
  }

  /** Any other result is final, because a retry would repeat what the hook has done. @throws unless the hook accepts */
  #replacementIn(result: unknown): unknown {
    if (result === undefined || result === true) return undefined;
    if (result === false) throw new HalodError('refused', REFUSED_BY_APP);
    if (result instanceof Error) throw result;
    // a row or the response of a database may have a field `data` among others
    const { data, ...others } = Object(result) as Fields;
    if (data !== undefined && Object.keys(others).length === 0) return data;
    const problem = `onPublish returned ${result === null ? 'null' : `an unexpected ${typeof result}`}; ${HOW_TO_ANSWER}`;
    this.#ports.warn(problem);
    throw new HalodError('refused', problem);
  }

  #throwForAppError(thrown: unknown): never {
    if (thrown instanceof NoAnswer) throw thrown;
    const { retry, message } = errorOfHook('onPublish or a schema', thrown, 'refused', this.#ports.warn);
    if (!retry) throw new HalodError('refused', message.slice(0, REASON_CHARACTERS_MAX) || REFUSED_BY_APP);
    if (thrown instanceof HalodError) this.#ports.warn(`onPublish failed, so the client tries again: ${message}`);
    throw unavailable();
  }

  #encode(data: unknown, changedBy: string): Data {
    try {
      return data instanceof JsonText
        ? checkSize(data.text, 'data', this.#messageSize)
        : encodeData(data, this.#messageSize);
    } catch (error) {
      this.#ports.warn(`${changedBy} returned what cannot be stored: ${(error as Error).message}`);
      throw error;
    }
  }
}

/** `end: 'error'` (the kind `failure`) and `end: true` without data close the channel, and give readers no message. */
function onlyEnds({ kind, data }: PublishItem): boolean {
  return kind === 'failure' || (kind === 'end' && data === 'null');
}

function unavailable(): NoAnswer {
  return new NoAnswer('unavailable', 'the application cannot be asked now; try again');
}

/** An `onPublish` that posts each message to `--publish-url`. */
function createRemoteHook(options: NodeOptions, { stats, warn }: PublishHookPorts): OnPublish {
  const { publishUrl } = options;
  const answerCharactersMax = ANSWER_CHARACTERS_PER_BYTE * options.messageSize;
  const openCalls = new FairShares(LIMITS.authCallsMax);
  const post = async (user: string, body: string): Promise<{ readonly response: Response; readonly text: string }> => {
    if (!openCalls.admits(user)) {
      stats.refusedOverload++;
      warn('messages are refused because --publish-url does not keep up with them');
      throw new NoAnswer('overloaded', 'too many questions to the application');
    }
    openCalls.add(user, 1);
    try {
      // a reload may have replaced the key
      const [apiKey] = options.apiKey;
      const headers = { 'content-type': 'application/json', ...(apiKey && { authorization: `Bearer ${apiKey}` }) };
      const signal = AbortSignal.timeout(TIMEOUTS.appAnswerMs);
      const response = await fetch(publishUrl, { method: 'POST', headers, body, redirect: 'error', signal });
      const text = await readStart(response, answerCharactersMax);
      if (response.ok || REFUSING_STATUSES.includes(response.status)) return { response, text };
      throw new Error(`it answered ${response.status}`);
    } catch (error) {
      return fail(error);
    } finally {
      openCalls.add(user, -1);
    }
  };
  const fail = (error: unknown): never => {
    const { message, cause } = error as Error & { cause?: Error };
    stats.publishHookFailures++;
    warn(`--publish-url: ${cause?.message || message}`);
    throw unavailable();
  };
  let hasWarnedOfBareData = false;
  return async (who, channel, data, about) => {
    const fields = JSON.stringify({ ...who, channel, ...about });
    const sent = dataFields(data);
    // the data is spliced in as text, before the closing brace
    const { response, text } = await post(who.user || ANONYMOUS, `${fields.slice(0, -1)},${sent}}`);
    if (!response.ok) throw new HalodError('refused', reasonIn(text));
    if (text.length > answerCharactersMax) {
      warn('--publish-url: its answer is too long, so the message is refused');
      throw new HalodError('refused', 'the answer of the application is too long');
    }
    try {
      const answer = readAnswer(response, text, ['data'], parseMessages);
      if (!hasWarnedOfBareData && looksLikeBareData(answer, sent)) {
        hasWarnedOfBareData = true;
        warn(
          '--publish-url: its answer has no field "data", so the message is stored unchanged; to change it, answer {"data":…}',
        );
      }
      const replacement = dataIn(answer);
      return replacement && { data: replacement };
    } catch (error) {
      if (error instanceof HalodError) throw error;
      return fail(error);
    }
  };
}

/** Whether the answer repeats a field of the data that was sent, as if the app had forgotten to wrap it in `data`. */
function looksLikeBareData(answer: Fields, sentJson: string): boolean {
  return !('data' in answer) && Object.keys(answer).some((name) => sentJson.includes(`${JSON.stringify(name)}:`));
}

/** The data to store, or undefined to keep the original. The field `data` is JSON text. @throws Error if it cannot be read */
function dataIn({ data, encoding }: Fields): Buffer | JsonText | undefined {
  if (data === TOO_DEEP) throw tooDeep();
  if (typeof data !== 'string') return undefined;
  if (encoding && encoding !== 'base64') throw new Error('the encoding of its answer must be base64 or absent');
  if (!encoding || !data.startsWith('"')) return new JsonText(unescaped(data));
  const base64 = JSON.parse(data) as string;
  // `Buffer.from` would skip other characters
  if (!/^[\w+/=\s-]*$/.test(base64)) throw new Error('the data of its answer is not base64');
  return Buffer.from(base64, 'base64');
}

function dataFields(data: unknown): string {
  if (data instanceof Uint8Array) return `"data":"${encodeBase64(data)}","encoding":"base64"`;
  return `"data":${data instanceof JsonText ? data.text : JSON.stringify(data)}`;
}

/** The field `message` of a refusal, or else its whole body. */
function reasonIn(text: string): string {
  try {
    const { message } = JSON.parse(text) as Fields;
    return typeof message === 'string' ? message : text;
  } catch {
    return text;
  }
}
