/**
 * Finds the stamps of a long channel's entries by their ids. Entries only leave a channel at its old end, so the index
 * is a list of fixed-size hash tables: new ids go into the last one, and the first is freed once its entries are
 * removed. Nothing is ever rehashed or deleted individually.
 */
import { hash32 } from '../../../wire/slot.js';

/** A new table has room for this share of the channel's entries. Smaller tables slow down a search; larger ones are freed later. */
const TABLE_SHARE = 1 / 4;
const TABLE_IDS_MIN = 32;
const BYTES_PER_ID = 20;

/** Ids are numbered from 1 in the order in which they were added, and each bucket is a chain from its newest id to its oldest. */
class Table {
  readonly #newestInBucket: Uint32Array;
  readonly #nextOlder: Uint32Array;
  readonly #hashes: Uint32Array;
  readonly #users: Uint16Array;
  readonly #stamps: Float64Array;
  #size = 0;
  #lastStamp = 0;

  constructor(capacity: number) {
    this.#newestInBucket = new Uint32Array(capacity >> 1);
    this.#nextOlder = new Uint32Array(capacity);
    this.#hashes = new Uint32Array(capacity);
    this.#users = new Uint16Array(capacity);
    this.#stamps = new Float64Array(capacity);
  }

  get bytes(): number {
    return this.#stamps.length * BYTES_PER_ID;
  }

  get isFull(): boolean {
    return this.#size + 1 === this.#stamps.length;
  }

  get lastStamp(): number {
    return this.#lastStamp;
  }

  add(hash: number, user: number, stamp: number): void {
    const number = ++this.#size;
    const bucket = hash % this.#newestInBucket.length;
    this.#nextOlder[number] = this.#newestInBucket[bucket]!;
    this.#newestInBucket[bucket] = number;
    this.#hashes[number] = hash;
    this.#users[number] = user;
    this.#stamps[number] = stamp;
    if (stamp > this.#lastStamp) this.#lastStamp = stamp;
  }

  collect(hash: number, user: number | undefined, stamps: number[]): void {
    const bucket = hash % this.#newestInBucket.length;
    for (let number = this.#newestInBucket[bucket]!; number > 0; number = this.#nextOlder[number]!) {
      const isOfUser = user === undefined || this.#users[number] === user;
      if (isOfUser && this.#hashes[number] === hash) stamps.push(this.#stamps[number]!);
    }
  }
}

export class IdIndex {
  readonly #tables: Table[] = [];
  #bytes = 0;

  get bytes(): number {
    return this.#bytes;
  }

  add(id: string, user: string, stamp: number, channelLength: number): void {
    let table = this.#tables.at(-1);
    if (table === undefined || table.isFull) {
      table = new Table(Math.max(TABLE_IDS_MIN, Math.floor(channelLength * TABLE_SHARE)));
      this.#tables.push(table);
      this.#bytes += table.bytes;
    }
    table.add(hash32(id) >>> 0, hashOfUser(user), stamp);
  }

  /** The stamps of all entries with this id, optionally only those of `user`. May include removed entries and hash collisions. */
  stampsOf(id: string, user?: string): number[] {
    const stamps: number[] = [];
    const hash = hash32(id) >>> 0;
    const userHash = user === undefined ? undefined : hashOfUser(user);
    for (const table of this.#tables) table.collect(hash, userHash, stamps);
    return stamps;
  }

  /** All entries before this stamp were removed. */
  trim(stamp: number): void {
    while (this.#tables.length > 0 && this.#tables[0]!.lastStamp < stamp) this.#bytes -= this.#tables.shift()!.bytes;
  }
}

function hashOfUser(user: string): number {
  return hash32(user) & 0xffff;
}
