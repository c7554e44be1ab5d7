/** Reads the answer of one node to `GET /v1/backup`, and notices if it is cut short or damaged. */
import { randomUUID } from 'node:crypto';
import { type BackupSource, type EndMark, parseEndMark, parseSource } from '../../node/disk/backup-file.js';
import { parseHeader } from '../../node/disk/header.js';
import { recordsIn } from '../../node/disk/records.js';
import { CommandError } from '../failure.js';
import { type NodeTarget, openStream, REQUEST_TIMEOUT_MS } from '../request.js';

/** A process makes one backup. The id lets a node write one entry to its audit log for all the requests. */
const HEADERS = { 'halod-backup-id': randomUUID() };

/** They select what the node sends (node/disk/backup-slots.ts). */
export type BackupHeaders = Readonly<Record<string, string>>;

export class NodeBackup {
  readonly #target: NodeTarget;
  readonly #headers: BackupHeaders;
  readonly #abort = new AbortController();
  readonly #records = recordsIn(this.#chunks());

  constructor(target: NodeTarget, headers: BackupHeaders) {
    this.#target = target;
    this.#headers = headers;
  }

  /** Sends the request. Returns what the node says about itself. */
  async open(): Promise<BackupSource> {
    const record = await this.#nextRecord();
    const source = record && parseHeader(record, `the history of ${this.#target.node}`) && parseSource(record);
    if (!source) throw new CommandError('damaged', `${this.#target.node} did not answer with a backup`);
    return source;
  }

  /** Writes the history, and returns the end mark. */
  async copy(write: (record: Uint8Array) => Promise<void>): Promise<EndMark> {
    for (let record = await this.#nextRecord(); record !== null; record = await this.#nextRecord()) {
      const end = parseEndMark(record);
      if (end !== null) return end;
      await write(record);
    }
    throw this.#brokenOff('the end mark is missing');
  }

  close(): void {
    this.#abort.abort();
  }

  async *#chunks(): AsyncGenerator<Uint8Array> {
    yield* await openStream(this.#target, '/v1/backup', {
      method: 'GET',
      headers: { ...HEADERS, ...this.#headers },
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
