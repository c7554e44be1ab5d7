/**
 * What the cluster keeps of a source, as keys of the channel `#source:NAME`. Only the owner of that channel writes them.
 *
 * Each run of a source has a term, one above the highest so far, and writes its checkpoints under a key of that term. So a node
 * that wakes from a pause cannot overwrite the checkpoint of the node that has replaced it.
 */

import { HalodError } from '../../../base/errors.js';
import { LIMITS } from '../../../base/limits.js';
import type { Data } from '../../../wire/messages.js';
import { SOURCE_PREFIX } from '../../../wire/names.js';
import { append, readState } from '../../process/core-queries.js';
import { ID_BYTES, type PublishContext } from '../publish.js';
import type { SourceMessage } from './message.js';
import type { SourceStatus } from './status.js';

/** A message with its sequence number, which counts per publisher and channel. */
export interface NumberedMessage extends SourceMessage {
  readonly seq: number;
}

export interface SourceProgress {
  readonly position?: unknown;
  readonly skipped: number;
  readonly losses: number;
  /** The report of the last skipped entry or loss. */
  readonly notice: string | null;
}

/** Every entry up to `position` is published, or is among `messages`, either as itself or as its dead letter. */
export interface Checkpoint extends SourceProgress {
  readonly publisher: string;
  readonly messages: readonly NumberedMessage[];
}

/** `json` is null if the data has a key of its own, because it is too large for the checkpoint, or goes to too many channels. */
type StoredMessage = readonly [channel: string, id: string, seq: number, json: string | null, isDeletion?: 1];

/** Enough for the position in a PostgreSQL outbox, which may have 14 KB of gaps and 3.5 KB of marks (connectors/marks.ts). */
const POSITION_BYTES_MAX = 18 * 1024;
/** A checkpoint is one entry, in which 4 KiB are left for the notice and the other fields. */
const PROGRESS_BYTES_MAX = POSITION_BYTES_MAX + 4 * 1024;
/** The messages of one batch, unless they are all of one entry. */
export const MESSAGES_BYTES_MAX = LIMITS.checkpointBytesMax - PROGRESS_BYTES_MAX;
/** The messages that one entry can hold. A batch grows when dead letters replace its refused messages. */
export const INLINE_BYTES_MAX = LIMITS.entryDataBytesMax - PROGRESS_BYTES_MAX;
/** The messages of one entry without their data. The rest of a checkpoint is left for a dead letter. */
const CHANNELS_BYTES_MAX = INLINE_BYTES_MAX - 16 * 1024;
const KEY = { status: 'status', checkpoint: 'checkpoint.', large: 'large.' } as const;
const KEY_REMOVAL = 'null';

/** Another node has run the source meanwhile, or runs it now. */
export class Replaced extends Error {}

/**
 * An upper bound for the bytes that the messages take in a checkpoint, whatever their sequence numbers. `large`: the
 * data that has a key of its own.
 */
export function storedBytesOf(messages: readonly SourceMessage[], large?: string): number {
  let bytes = 0;
  let dataBytes = 0;
  for (const [i, { channel, id, json, isDeletion }] of messages.entries()) {
    // the messages of one entry have the same data, which is measured once
    if (json !== messages[i - 1]?.json) dataBytes = Buffer.byteLength(JSON.stringify(json === large ? null : json));
    bytes +=
      Buffer.byteLength(JSON.stringify([channel, id, Number.MAX_SAFE_INTEGER])) + dataBytes + (isDeletion ? 4 : 2);
  }
  return bytes;
}

/** @throws Error if the messages of one entry do not fit into a checkpoint */
export function checkChannelsFit(messages: readonly SourceMessage[]): void {
  const bytes = messages.length > 1 ? storedBytesOf(messages, messages[0]!.json) : 0;
  if (bytes <= CHANNELS_BYTES_MAX) return;
  const fitting = Math.floor((messages.length * CHANNELS_BYTES_MAX) / bytes);
  throw new Error(`it names ${messages.length} channels, but only about ${fitting} fit; split it into several entries`);
}

export function channelOfSource(name: string): string {
  return SOURCE_PREFIX + name;
}

/** The status that the source's node wrote last. @throws HalodError */
export async function readStatus(context: PublishContext, name: string): Promise<SourceStatus | undefined> {
  const status = (await readKeys(context, channelOfSource(name))).get(KEY.status);
  return status === undefined ? undefined : JSON.parse(status as string);
}

/** The checkpoints of one run. Its methods throw `Replaced`, or a HalodError if the cluster cannot store or read. */
export class Checkpoints {
  readonly #context: PublishContext;
  readonly #channel: string;
  #term = 0;
  /** Which logs the channel had at this run's first write. Each owner writes a log of its own, so a change shows another writer. */
  #firstLogs: string | null = null;
  #formerKeys: string[] = [];
  #last: Checkpoint | undefined;
  /** The data under this term's key for large data. */
  #large: string | undefined;

  constructor(context: PublishContext, name: string) {
    this.#context = context;
    this.#channel = channelOfSource(name);
  }

  /** Begins the next term. Returns the newest checkpoint, if there is one. */
  async open(status: SourceStatus): Promise<Checkpoint | undefined> {
    // Write before reading, so that the read is complete: a copy sends the owner its entries before it confirms a
    // write, even if it answered too late for the slot's takeover.
    await this.saveStatus(status);
    const keys = await readKeys(this.#context, this.#channel);
    this.#formerKeys = [...keys.keys()].filter((key) => key !== KEY.status);
    const termOf = (key: string): number => Number(key.slice(key.indexOf('.') + 1));
    this.#term = Math.max(0, ...this.#formerKeys.map(termOf)) + 1;
    const newestTerm = Math.max(0, ...this.#formerKeys.filter((key) => key.startsWith(KEY.checkpoint)).map(termOf));
    if (newestTerm === 0) return undefined;
    const stored = JSON.parse(keys.get(KEY.checkpoint + newestTerm) as string);
    const messages = stored.messages as StoredMessage[];
    const large = keys.get(KEY.large + newestTerm) as string;
    if (messages.some(([, , , json]) => json === null)) await this.#saveLarge(large);
    return {
      ...stored,
      messages: messages.map(([channel, id, seq, json, flag]) => ({
        channel,
        id,
        seq,
        json: json ?? large,
        isDeletion: flag === 1,
      })),
    };
  }

  /** An upper bound for the bytes that the messages would take in the next checkpoint. */
  bytesOf(messages: readonly SourceMessage[]): number {
    return storedBytesOf(messages, this.#large);
  }

  /** The messages must fit into `INLINE_BYTES_MAX`, unless they are of one new entry, and all earlier messages are published. */
  async save(checkpoint: Checkpoint): Promise<void> {
    const { messages, position } = checkpoint;
    if (Buffer.byteLength(JSON.stringify(position) ?? '') > POSITION_BYTES_MAX)
      throw new Error(`the position is larger than ${POSITION_BYTES_MAX} bytes`);
    if (this.bytesOf(messages) > INLINE_BYTES_MAX) await this.#saveLarge(messages[0]!.json);
    const stored = messages.map(
      ({ channel, id, seq, json, isDeletion }): StoredMessage =>
        isDeletion ? [channel, id, seq, json, 1] : [channel, id, seq, json === this.#large ? null : json],
    );
    await this.#write(KEY.checkpoint + this.#term, JSON.stringify({ ...checkpoint, messages: stored }));
    this.#last = checkpoint;
    for (const key of this.#formerKeys.splice(0)) await this.#write(key, KEY_REMOVAL);
  }

  async #saveLarge(json: string): Promise<void> {
    // the previous checkpoint must not refer to the data that is about to be overwritten
    if (this.#last?.messages.some((message) => message.json === this.#large))
      await this.save({ ...this.#last, messages: [] });
    await this.#write(KEY.large + this.#term, json);
    this.#large = json;
  }

  saveStatus(status: SourceStatus): Promise<void> {
    return this.#write(KEY.status, JSON.stringify(status));
  }

  async #write(key: string, data: Data): Promise<void> {
    const position = await writeKey(this.#context, this.#channel, key, data);
    // removes the number of the new entry from the position
    const logs = position.replace(/\.\w+/, '');
    this.#firstLogs ??= logs;
    if (logs !== this.#firstLogs) throw new Replaced();
  }
}

/** Resolves with the position of the message. */
async function writeKey(context: PublishContext, channel: string, key: string, data: Data): Promise<string> {
  const message = { channel, key, data, user: '', explicitId: context.random.name(ID_BYTES), publisher: '', seq: 0 };
  const result = await append(context, message, context.now(), 'setKeyAsOwner');
  if (result.ok) return result.position;
  throw result.code === 'moved' ? new Replaced() : new HalodError(result.code, result.message);
}

async function readKeys(context: PublishContext, channel: string): Promise<Map<string, Data>> {
  const { entries } = await readState(context, channel);
  return new Map(entries.map(({ key, data }) => [key!, data]));
}
