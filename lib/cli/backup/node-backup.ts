/** Reads the answer of one node to `GET /v1/backup`, whatever its release, and notices if it is cut short or damaged. */
import { randomUUID } from 'node:crypto';
import { type BackupSource, type EndMark, hasEndMark, parseEndMark, parseSource } from '../../node/disk/backup-file.js';
import { type Header, parseHeader } from '../../node/disk/header.js';
import { type Format1Converter, isFormat1 } from '../../node/disk/legacy.js';
import { recordsIn } from '../../node/disk/records.js';
import { CommandError } from '../failure.js';
import { type NodeTarget, openStream, REQUEST_TIMEOUT_MS } from '../request.js';

/** A process makes one backup. The id lets a node write one entry to its audit log for all the requests. */
const HEADERS = { 'halod-backup-id': randomUUID() };

export class NodeBackup {
  readonly #target: NodeTarget;
  readonly #abort = new AbortController();
  readonly #records = recordsIn(this.#chunks());
  #header: Header | null = null;

  constructor(target: NodeTarget) {
    this.#target = target;
  }

  /** Sends the request. Returns what the node says about itself, or null for a node before 1.0.0-rc.4. */
  async open(): Promise<BackupSource | null> {
    const record = await this.#nextRecord();
    this.#header = record && parseHeader(record, `the history of ${this.#target.node}`);
    if (this.#header === null) throw new CommandError('damaged', `${this.#target.node} did not answer with a backup`);
    return parseSource(record!);
  }

  /** Writes the history in the current format. Returns the end mark, or null for a node before 1.0.0-rc.4. */
  async copy(write: (record: Uint8Array) => Promise<void>, converter: Format1Converter): Promise<EndMark | null> {
    for (let record = await this.#nextRecord(); record !== null; record = await this.#nextRecord()) {
      const end = parseEndMark(record);
      if (end !== null) return end;
      const isFormatStated = this.#header!.records !== null;
      const isOld = !isFormatStated && isFormat1(record);
      const { converted, isWhole } = isOld ? converter.convert(record) : { converted: record, isWhole: true };
      if (!isWhole) throw this.#brokenOff('a record cannot be converted');
      if (converted.length > 0) await write(converted);
    }
    const needsEndMark = hasEndMark(this.#header!);
    if (needsEndMark) throw this.#brokenOff('the end mark is missing');
    return null;
  }

  close(): void {
    this.#abort.abort();
  }

  async *#chunks(): AsyncGenerator<Uint8Array> {
    yield* await openStream(this.#target, '/v1/backup', {
      method: 'GET',
      headers: HEADERS,
      signal: this.#abort.signal,
    });
  }

  async #nextRecord(): Promise<Uint8Array | null> {
    const timeoutError = (): Error => new Error(`no answer within ${REQUEST_TIMEOUT_MS / 1_000} s`);
    const timer = setTimeout(() => this.#abort.abort(timeoutError()), REQUEST_TIMEOUT_MS);
    try {
      return (await this.#records.next()).value ?? null;
    } catch (error) {
      throw error instanceof CommandError ? error : this.#brokenOff((error as Error).message);
    } finally {
      clearTimeout(timer);
    }
  }

  #brokenOff(why: string): CommandError {
    return new CommandError('unreachable', `the backup of ${this.#target.node} broke off: ${why}`, { retry: true });
  }
}
