/** `halod publish`: publishes one message, or each line of standard input as a message, and waits until all are stored. */

import { randomUUID } from 'node:crypto';
import { createInterface } from 'node:readline';
import { checkArgument } from './arguments.js';
import { CommandError, EXIT, UsageError } from './failure.js';
import type { CommonOptions } from './main.js';
import { colour, formatCount, printJson, printLine } from './output.js';
import { call } from './request.js';

export interface StoredMessage {
  readonly id: string;
  readonly channel: string;
  readonly position: string;
  readonly copies: number;
}

type Outcome =
  | StoredMessage
  | { readonly error: { readonly code: string; readonly message: string; readonly retry: boolean } };

type PublishOptions = CommonOptions & { readonly id?: string; readonly text?: true; readonly end?: true };

/** One message in the body of the request. */
interface Outgoing {
  readonly channel: string;
  readonly data: unknown;
  readonly id: string;
  readonly end?: true;
}

const TRIES_MAX = 5;
/** How many lines of standard input share a request. */
const LINES_PER_BATCH = 200;

export async function runPublish(channel: string, data: string, options: PublishOptions): Promise<number> {
  checkArgument('channel', channel);
  if (options.id !== undefined) checkArgument('id', options.id);
  if (data === '-') return publishLines(channel, options);
  const message = { channel, data: readData(data, options), id: options.id ?? randomUUID() };
  const published = await publishWithRetries(options.end ? { ...message, end: true } : message, options);
  if (options.json) printJson(published);
  else
    printLine(
      `${colour('green', 'stored')} on ${formatCount(published.copies)} ${published.copies === 1 ? 'node' : 'nodes'}, id ${published.id}, position ${published.position}`,
    );
  return EXIT.done;
}

/** Retries with the same id, so a lost answer causes no second message. An unreachable address may be wrong: no retry. */
async function publishWithRetries(message: Outgoing, options: PublishOptions): Promise<StoredMessage> {
  for (let tries = 1; ; tries++) {
    try {
      return await call<StoredMessage>(options, '/v1/publish', message);
    } catch (error) {
      if (!(error instanceof CommandError) || !error.retry || error.code === 'unreachable' || tries === TRIES_MAX)
        throw error;
      await pause(100 * 2 ** tries * Math.random());
    }
  }
}

async function publishLines(channel: string, options: PublishOptions): Promise<number> {
  if (options.id !== undefined) throw new UsageError('--id is for one message and cannot be used with standard input');
  let stored = 0;
  let refused = 0;
  const flush = async (lines: readonly string[]): Promise<void> => {
    const messages = lines.map((line) => ({ channel, data: readData(line, options), id: randomUUID() }));
    const { results } = await call<{ results: Outcome[] }>(options, '/v1/publish', { messages });
    for (const [i, result] of results.entries()) {
      const outcome = 'error' in result && result.error.retry ? await retry(messages[i]!, options) : result;
      if ('error' in outcome) refused++;
      else stored++;
      if (options.json) printJson(outcome);
      else if ('error' in outcome)
        printLine(`${colour('red', 'refused')} ${outcome.error.message} (${outcome.error.code})`);
    }
  };
  let lines: string[] = [];
  for await (const line of createInterface({ input: process.stdin })) {
    if (lines.push(line) < LINES_PER_BATCH) continue;
    await flush(lines);
    lines = [];
  }
  if (lines.length > 0) await flush(lines);
  if (options.end) await publishWithRetries({ channel, data: null, id: randomUUID(), end: true }, options);
  if (!options.json)
    printLine(`${formatCount(stored)} stored${refused > 0 ? `, ${formatCount(refused)} refused` : ''}`);
  return refused > 0 ? EXIT.failed : EXIT.done;
}

async function retry(message: Outgoing, options: PublishOptions): Promise<Outcome> {
  try {
    return await publishWithRetries(message, options);
  } catch (error) {
    if (!(error instanceof CommandError)) throw error;
    return { error: { code: error.code, message: error.message, retry: error.retry } };
  }
}

export function readData(text: string, options: Pick<PublishOptions, 'text'>): unknown {
  if (options.text) return text;
  try {
    return JSON.parse(text);
  } catch {
    return text;
  }
}

function pause(ms: number): Promise<void> {
  return new Promise((resolve) => setTimeout(resolve, ms));
}
