/** `halod publish`: publishes one message, or each line of standard input as a message, and waits until all are stored. */

import { randomUUID } from 'node:crypto';
import { setTimeout as pause } from 'node:timers/promises';
import { HalodError } from '../base/errors.js';
import { LIMITS } from '../base/limits.js';
import { ceilingMs } from '../base/retry.js';
import { decoderFor, decodeText } from '../config/text.js';
import type { PublishedResult } from '../wire/messages.js';
import { checkSize } from '../wire/payload.js';
import { checkArgument, checkEncoding } from './arguments.js';
import { CommandError, EXIT, type Failure, UsageError } from './failure.js';
import { colour, countOf, escaped, formatCount, note, printJson, printLine } from './output.js';
import { type CommonOptions, call } from './request.js';

type Outcome = PublishedResult | { readonly error: Pick<Failure, 'code' | 'message' | 'retry'> };

interface MessageOptions {
  readonly id?: string;
  readonly text?: true;
  readonly end?: true;
  readonly key?: string | undefined;
  readonly ifAbsent?: true | undefined;
  readonly replaces?: string | undefined;
  readonly as?: string | undefined;
}

export type PublishFlags = CommonOptions & MessageOptions;

const TRIES_MAX = 5;
const BACKOFF_MS = { base: 100, cap: 2_000 } as const;
/** Limits of one request with lines of standard input. */
const BATCH_LINES_MAX = 200;
/** A JSON value takes at least one character, so such a batch is within a node's limit for values, and far below that for bytes. */
const BATCH_CHARACTERS_MAX = LIMITS.jsonValuesMax;

export async function runPublish(channel: string, data: string, options: PublishFlags): Promise<void> {
  checkArgument('channel', channel);
  if (options.id !== undefined) checkArgument('id', options.id, '--id');
  if (options.as !== undefined) checkArgument('user', options.as, '--as');
  if (data === '-') return publishLines(channel, options);
  checkEncoding('the data', data);
  if (!options.text && isBrokenJson(data)) note('the data is not valid JSON, so it is sent as text');
  const published = await postWithRetries<PublishedResult>(messageOf(channel, data, options), options);
  if (options.json) return printJson(published);
  const { copies, id, position } = published;
  printLine(`${colour('green', 'stored')} on ${countOf(copies, 'node')}, id ${escaped(id)}, position ${position}`);
}

/** A message as JSON. Data that is JSON is passed on as text, so that its numbers keep all their digits. */
export function messageOf(channel: string, data: string, options: MessageOptions): string {
  const { id = randomUUID(), end, key, ifAbsent, replaces, as } = options;
  const fields = JSON.stringify({ channel, id, end, key, ifAbsent, replaces, as });
  const dataJson = !options.text && isJson(data) ? data : JSON.stringify(data);
  return `${fields.slice(0, -1)},"data":${dataJson}}`;
}

/** Whether the text begins like JSON but is invalid, such as the first line of a pretty-printed object. */
function isBrokenJson(text: string): boolean {
  return /^\s*(?:\{|\[\s*(?:\{|$))/.test(text) && !isJson(text);
}

function isJson(text: string): boolean {
  try {
    JSON.parse(text);
    return true;
  } catch {
    return false;
  }
}

/** Nodes deduplicate by id, so retries are safe. An unreachable node is not retried, because its address may be wrong. */
async function postWithRetries<T>(body: string, options: PublishFlags): Promise<T> {
  for (let tries = 1; ; tries++) {
    try {
      return await call<T>(options, '/v1/publish', body);
    } catch (error) {
      const mayRetry = error instanceof CommandError && error.retry && error.code !== 'unreachable';
      if (!mayRetry || tries === TRIES_MAX) throw error;
      await pause(ceilingMs(BACKOFF_MS.base, BACKOFF_MS.cap, tries) * Math.random());
    }
  }
}

async function publishLines(channel: string, options: PublishFlags): Promise<void> {
  if (options.id !== undefined) throw new UsageError('--id is for one message and cannot be used with standard input');
  const { end, ...dataOptions } = options;
  let stored = 0;
  let refused = 0;
  let shouldWarn = !options.text;
  let count = 0;
  for await (const texts of linesOfInput()) {
    const lines = texts.map((text) => ({ text, number: ++count })).filter(({ text }) => options.text || text.trim());
    const broken = shouldWarn && lines.find(({ text }) => isBrokenJson(text));
    if (broken) {
      note(`line ${broken.number} is not valid JSON; such lines are sent as text, one message each`);
      shouldWarn = false;
    }
    let index = 0;
    for (const batch of inBatches(lines.map(({ text }) => messageOf(channel, text, dataOptions)))) {
      for (const outcome of await publishBatch(batch, options)) {
        const { number } = lines[index++]!;
        const error = 'error' in outcome ? outcome.error : undefined;
        if (error) refused++;
        else stored++;
        if (options.json) printJson(outcome);
        else if (error)
          printLine(`${colour('red', 'refused')} line ${number}: ${escaped(error.message)} (${error.code})`);
      }
    }
  }
  if (end) await postWithRetries(messageOf(channel, 'null', { end, as: options.as }), options);
  if (!options.json)
    printLine(`${formatCount(stored)} stored${refused > 0 ? `, ${formatCount(refused)} refused` : ''}`);
  if (refused > 0) process.exitCode = EXIT.failed;
}

/** Yields the lines that have arrived so far. @throws CommandError at a chunk that is not text */
async function* linesOfInput(): AsyncGenerator<string[]> {
  let decoder: TextDecoder | undefined;
  let unfinished = '';
  let count = 0;
  try {
    // not with `node:readline`, which in newer versions also ends a line at U+2028 within a JSON string
    for await (const chunk of process.stdin) {
      decoder ??= decoderFor(chunk);
      const parts = decodeText(chunk, { decoder, stream: true, linesBefore: count }).split('\n');
      parts[0] = unfinished + parts[0];
      unfinished = parts.pop()!;
      const lines = parts.flatMap(linesIn);
      count += lines.length;
      yield lines;
    }
    unfinished += decodeText(new Uint8Array(0), { decoder, linesBefore: count });
    if (unfinished !== '') yield linesIn(unfinished);
  } catch (error) {
    throw new CommandError('bad-input', `standard input: ${(error as Error).message}; ${countOf(count, 'line')} sent`);
  }
}

/** `text` has no line feed. Files that were joined with `cat` have a byte order mark at the start of each. */
function linesIn(text: string): string[] {
  return text.replace(/^\ufeff|\r$/g, '').split('\r');
}

function* inBatches(messages: readonly string[]): Generator<string[]> {
  let batch: string[] = [];
  let characters = 0;
  for (const message of messages) {
    const isFull = batch.length === BATCH_LINES_MAX || characters + message.length > BATCH_CHARACTERS_MAX;
    if (isFull && batch.length > 0) {
      yield batch;
      [batch, characters] = [[], 0];
    }
    batch.push(message);
    characters += message.length;
  }
  if (batch.length > 0) yield batch;
}

async function publishBatch(messages: readonly string[], options: PublishFlags): Promise<Outcome[]> {
  // such a long line is alone in its batch. If it is too large for a request, the later lines must still be sent
  if (messages[0]!.length > BATCH_CHARACTERS_MAX) return [await publishAlone(messages[0]!, options)];
  const { results } = await postWithRetries<{ results: Outcome[] }>(`{"messages":[${messages.join()}]}`, options);
  for (const [i, result] of results.entries()) {
    if ('error' in result && result.error.retry) results[i] = await publishAlone(messages[i]!, options);
  }
  return results;
}

async function publishAlone(message: string, options: PublishFlags): Promise<Outcome> {
  try {
    // checked here, because a node closes the connection during an oversized body, and its error might not arrive
    checkSize(message, 'the line', LIMITS.clientFrameBytesMax);
    return await postWithRetries<PublishedResult>(message, options);
  } catch (error) {
    if (!(error instanceof CommandError || error instanceof HalodError)) throw error;
    return { error: { code: error.code, message: error.message, retry: error.retry } };
  }
}
