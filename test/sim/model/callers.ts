/** Carries out operations and records them. Callers with plain HTTP try again at another node, as the manual tells them to. */
import type { PublishItem } from '../../../lib/wire/messages.js';
import { dataOf, NEVER, type Read, type ReaderRecord, textOfNumber, UserHistory, type Write } from './history.js';
import type { Operation, WriteOperation } from './workload.js';

export type WriteAnswer = { readonly id: string } | { readonly code: string; readonly retry: boolean };
export type ReadKind = 'history' | 'state';

/** The calls of a client of the library, or of one node over HTTP. An answer may never come; a read that fails gives none. */
export interface ChannelApi {
  write(write: Write, done: (answer: WriteAnswer) => void): void;
  read(kind: ReadKind, channel: string, done: (texts: string[]) => void): void;
}

export interface ClientApi extends ChannelApi {
  /** Subscribes, and fills in the reading. */
  join(reading: ReaderRecord, after: string): void;
  leave(channel: string): void;
  /** The texts in the subscription's `state`. */
  stateOf(channel: string): string[];
}

export interface CallerPorts {
  now(): number;
  after(ms: number, run: () => void): void;
  client(user: string, channel: string): ClientApi;
  /** Any whole number stands for some node. */
  node(number: number): ChannelApi;
}

/** The answer of an API that could not even connect. */
export const NO_CONNECTION: WriteAnswer = { code: 'no-connection', retry: true };

/** The most that one read returns. */
export const READ_LIMIT = 1_000;
const UNKNOWN: WriteAnswer = { code: 'unknown', retry: false };
/** No operation has such a high number. */
const REPEATS_FROM = 9_000_000;
const ATTEMPT_MS = 2_500;
const RETRY_MS = 300;
const GIVE_UP_MS = 20_000;

export class Callers {
  readonly history = new UserHistory();
  readonly #ports: CallerPorts;
  readonly #writes = new Map<number, Write>();
  readonly #withOwnId: Write[] = [];

  constructor(ports: CallerPorts) {
    this.#ports = ports;
  }

  get unanswered(): number {
    return this.history.writes.filter(({ returnedAt }) => returnedAt === NEVER).length;
  }

  perform(operation: Operation): void {
    const { channel, user, node } = operation;
    const calledAt = this.#ports.now();
    switch (operation.kind) {
      case 'join': {
        if (this.#openReading(user, channel) !== undefined) return;
        const times = { calledAt, subscribedAt: NEVER, endedAt: NEVER, movedAt: [] };
        const reading = { user, channel, after: operation.after, ...times, events: [] };
        this.history.readings.push(reading);
        return this.#ports.client(user, channel).join(reading, operation.after);
      }
      case 'leave': {
        const reading = this.#openReading(user, channel);
        if (reading === undefined) return;
        reading.endedAt = calledAt;
        return this.#ports.client(user, channel).leave(channel);
      }
      case 'history':
      case 'state': {
        const { kind } = operation;
        const api = node === undefined ? this.#ports.client(user, channel) : this.#ports.node(node);
        const by = node === undefined ? user : `HTTP (node ${node})`;
        return api.read(kind, channel, (texts) => this.addRead({ kind, by, channel, calledAt, texts }));
      }
      default:
        this.#write(operation);
    }
  }

  /** An app runs a job again: it repeats the last id of a caller that was stored before the time `before`. */
  repeatLast(channel: string, before: number): void {
    const { writes } = this.history;
    const last = this.#withOwnId.findLast(
      (w) => w.channel === channel && w.kind === 'publish' && w.outcome === 'stored' && w.returnedAt < before,
    );
    if (last === undefined) return;
    const { kind, user, bytes } = last;
    this.perform({ kind, number: REPEATS_FROM + writes.length, channel, user, node: 0, bytes, id: last.id });
  }

  addRead(read: Omit<Read, 'returnedAt'>): void {
    this.history.reads.push({ ...read, returnedAt: this.#ports.now() });
  }

  /** Records the `state` of each subscription as a read. It is only current when the cluster is at rest. */
  readSubscriptions(): void {
    for (const { user, channel } of this.history.readings.filter(({ by, endedAt }) => !by && endedAt === NEVER)) {
      const texts = this.#ports.client(user, channel).stateOf(channel);
      this.addRead({ kind: 'state', by: `the subscription of ${user}`, channel, calledAt: this.#ports.now(), texts });
    }
  }

  #openReading(user: string, channel: string): ReaderRecord | undefined {
    return this.history.readings.findLast((r) => r.user === user && r.channel === channel && r.endedAt === NEVER);
  }

  #write({ number, of, node, ...fields }: WriteOperation): void {
    const target = of === undefined ? undefined : this.#writes.get(of)?.id;
    if (of !== undefined && target === undefined) return;
    const calledAt = this.#ports.now();
    const namesSender = fields.kind === 'delete' && number % 2 === 0;
    const sender = namesSender ? this.#writes.get(of!)!.user : undefined;
    const write = this.#begin({ ...fields, text: textOfNumber(number), target, sender, calledAt });
    this.#writes.set(number, write);
    if (write.id !== undefined) this.#withOwnId.push(write);
    if (node !== undefined) return this.#attempt(write, node, calledAt + GIVE_UP_MS);
    this.#ports.client(write.user, write.channel).write(write, (answer) => this.#end(write, answer));
  }

  #attempt(write: Write, node: number, giveUpAt: number): void {
    let isOver = false;
    const onAnswer = (answer: WriteAnswer): void => {
      if (isOver) return;
      isOver = true;
      // an app that a full group refuses sheds its load, and one whose claim is in doubt says so to its user
      if ('code' in answer && (answer.code === 'overloaded' || (write.ifAbsent && answer.code === 'unavailable')))
        return this.#end(write, write.wasRepeated ? UNKNOWN : answer);
      if ('code' in answer && answer.code === 'copies') write.toldWhyAt ??= this.#ports.now();
      // only `exists` also speaks for earlier attempts
      if ('id' in answer || (!answer.retry && (!write.wasRepeated || answer.code === 'exists')))
        return this.#end(write, answer);
      if (!answer.retry || this.#ports.now() > giveUpAt) return this.#end(write, UNKNOWN);
      // a deletion has no id of its caller, so each attempt is a write of its own
      const isNew = answer !== NO_CONNECTION && (write.kind === 'delete' || write.kind === 'clear');
      if (isNew) this.#end(write, UNKNOWN);
      else if (answer !== NO_CONNECTION) write.wasRepeated = true;
      this.#ports.after(RETRY_MS, () =>
        this.#attempt(isNew ? this.#begin({ ...write, calledAt: this.#ports.now() }) : write, node + 1, giveUpAt),
      );
    };
    this.#ports.after(ATTEMPT_MS, () => {
      write.wasAbandoned ||= !isOver;
      onAnswer({ code: 'timeout', retry: true });
    });
    this.#ports.node(node).write(write, onAnswer);
  }

  #begin(fields: Omit<Write, 'returnedAt' | 'outcome'>): Write {
    const write = { ...fields, returnedAt: NEVER, outcome: 'unknown' };
    this.history.writes.push(write);
    return write;
  }

  #end(write: Write, answer: WriteAnswer): void {
    write.returnedAt = this.#ports.now();
    write.outcome = 'id' in answer ? 'stored' : answer.code;
    if ('id' in answer && write.kind !== 'delete' && write.kind !== 'clear') write.id = answer.id;
  }
}

/** The write as a message to publish, with its data as JSON. */
export function itemOf(write: Write): PublishItem & { readonly data: string } {
  const { kind, channel, id, key, target, ifAbsent, isBound } = write;
  if (kind === 'delete' || kind === 'clear') return { channel, data: JSON.stringify(target ?? null), kind: 'deletion' };
  return {
    channel,
    data: JSON.stringify(write.bytes === 0 ? null : dataOf(write)),
    ...(id !== undefined && { id }),
    ...(key !== undefined && { key }),
    ...(target !== undefined && { replaces: target }),
    ...(ifAbsent && { ifAbsent }),
    ...(isBound && { while: 'connected' }),
    ...(kind === 'end' && { kind }),
  };
}
