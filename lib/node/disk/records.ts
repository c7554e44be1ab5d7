/**
 * The format of records in a file: the length of the payload, the CRC-32 of that length, the CRC-32 of the payload, 4
 * bytes each in little-endian order, then the payload. The length's own checksum distinguishes a damaged length from a record
 * that was cut off. The first record is a header (header.ts). Reading normally ends at the first damaged record, because later ones
 * may depend on it.
 */
import { closeSync, fstatSync, openSync, readSync } from 'node:fs';
import { crc32 } from 'node:zlib';
import { LIMITS } from '../../base/limits.js';
import { type Header, parseHeader } from './header.js';
import { Format1Converter, isFormat1 } from './legacy.js';

export interface Damage {
  readonly path: string;
  readonly offset: number;
  readonly skippedBytes: number;
  /**
   * `torn`: the file ends within a record, because the process or the machine crashed during a write. `damaged`: a checksum is
   * wrong, or the disk returned an error. `invalid`: a record of an earlier format could not be converted whole.
   */
  readonly kind: 'torn' | 'damaged' | 'invalid';
}

/** The length and two checksums before each payload. */
const PREFIX_BYTES = 12;
/** Small enough to stay in the processor's cache while its records are checked and stored. */
const BUFFER_BYTES = 256 * 1024;

export function frameOf(payload: Uint8Array): Buffer {
  return framesOf([payload]);
}

/** Frames each payload as a record, all in one buffer. */
export function framesOf(payloads: readonly Uint8Array[]): Buffer {
  const frames = Buffer.allocUnsafe(payloads.reduce((sum, { length }) => sum + PREFIX_BYTES + length, 0));
  let at = 0;
  for (const payload of payloads) {
    frames.writeUInt32LE(payload.length, at);
    frames.writeUInt32LE(crc32(frames.subarray(at, at + 4)), at + 4);
    frames.writeUInt32LE(crc32(payload), at + 8);
    frames.set(payload, at + PREFIX_BYTES);
    at += PREFIX_BYTES + payload.length;
  }
  return frames;
}

/** Null if the header is damaged. @throws NewerFormatError, or an Error if the file cannot be read */
export function readHeader(path: string): Header | null {
  const fd = openSync(path, 'r');
  try {
    const record = new RecordReader(fd).next();
    return typeof record === 'string' ? null : parseHeader(record, path);
  } finally {
    closeSync(fd);
  }
}

/** The records of a file that arrives in pieces, its header too. @throws Error if it is damaged, or ends within a record */
export async function* recordsIn(pieces: AsyncIterable<Uint8Array>): AsyncGenerator<Uint8Array, undefined> {
  let rest = Buffer.alloc(0);
  for await (const piece of pieces) {
    rest = Buffer.concat([rest, piece]);
    while (rest.length >= PREFIX_BYTES) {
      if (crc32(rest.subarray(0, 4)) !== rest.readUInt32LE(4)) throw new Error('a checksum is wrong');
      const end = PREFIX_BYTES + rest.readUInt32LE(0);
      if (rest.length < end) break;
      const payload = rest.subarray(PREFIX_BYTES, end);
      if (crc32(payload) !== rest.readUInt32LE(8)) throw new Error('a checksum is wrong');
      rest = rest.subarray(end);
      yield payload;
    }
  }
  if (rest.length > 0) throw new Error('it ends within a record');
}

/**
 * Every record after the header, in the current format. Each is valid until the next one is read. Ends where the file is
 * torn or damaged; with `skipsDamaged`, only if the length of the damaged record is unknown. All files of a directory must share one
 * `converter`.
 */
export function* recordsOf(
  path: string,
  onDamage: (damage: Damage) => void,
  converter = new Format1Converter(),
  skipsDamaged = false,
): Generator<Uint8Array> {
  let fd: number;
  try {
    fd = openSync(path, 'r');
  } catch (error) {
    // the file was deleted after the directory was read
    if ((error as NodeJS.ErrnoException).code === 'ENOENT') return;
    return onDamage({ path, offset: 0, skippedBytes: 0, kind: 'damaged' });
  }
  try {
    const reader = new RecordReader(fd);
    for (let header: Header | null = null; ;) {
      const { offset } = reader;
      const record = reader.next();
      if (record === 'end') return;
      if (typeof record === 'string') {
        // the reader has advanced only if the length of the damaged record was readable
        const goesOn = skipsDamaged && header !== null && reader.offset > offset;
        onDamage({ path, offset, skippedBytes: (goesOn ? reader.offset : reader.size) - offset, kind: record });
        if (!goesOn) return;
      } else if (header === null) {
        header = parseHeader(record, path);
        if (header === null) return onDamage({ path, offset, skippedBytes: reader.size, kind: 'damaged' });
      } else if (header.records === null && isFormat1(record)) {
        const { converted, isWhole } = converter.convert(record);
        if (!isWhole) onDamage({ path, offset, skippedBytes: reader.offset - offset, kind: 'invalid' });
        yield converted;
      } else yield record;
    }
  } finally {
    closeSync(fd);
  }
}

class RecordReader {
  readonly size: number;
  /** Position of the next record in the file. */
  offset = 0;
  readonly #fd: number;
  #buffer = Buffer.allocUnsafe(BUFFER_BYTES);
  /** The range of the unconsumed bytes in the buffer. */
  #from = 0;
  #to = 0;

  constructor(fd: number) {
    this.#fd = fd;
    this.size = fstatSync(fd).size;
  }

  /** The buffer is valid until the next call. */
  next(): Buffer | 'end' | 'torn' | 'damaged' {
    try {
      return this.#next();
    } catch {
      // the disk returned an error
      return 'damaged';
    }
  }

  #next(): Buffer | 'end' | 'torn' | 'damaged' {
    const left = this.size - this.offset;
    if (left === 0) return 'end';
    if (left < PREFIX_BYTES) return 'torn';
    const prefix = this.#peek(PREFIX_BYTES);
    const length = prefix.readUInt32LE(0);
    const checksum = prefix.readUInt32LE(8);
    // after a power failure a file may end with zeros; their checksum is wrong too
    if (crc32(prefix.subarray(0, 4)) !== prefix.readUInt32LE(4)) return 'damaged';
    // `JournalFiles.append` refuses such records
    if (length === 0 || length > LIMITS.diskRecordBytesMax) return 'damaged';
    if (left < PREFIX_BYTES + length) return 'torn';
    const payload = this.#peek(PREFIX_BYTES + length).subarray(PREFIX_BYTES);
    this.#from += PREFIX_BYTES + length;
    this.offset += PREFIX_BYTES + length;
    return crc32(payload) === checksum ? payload : 'damaged';
  }

  /** The next `length` bytes, which the caller knows to be in the file. */
  #peek(length: number): Buffer {
    if (this.#from + length > this.#buffer.length) {
      const rest = this.#buffer.subarray(this.#from, this.#to);
      if (length > this.#buffer.length) this.#buffer = Buffer.allocUnsafe(length);
      this.#buffer.set(rest);
      this.#from = 0;
      this.#to = rest.length;
    }
    while (this.#to - this.#from < length) {
      const read = readSync(this.#fd, this.#buffer, this.#to, this.#buffer.length - this.#to, null);
      if (read === 0) throw new Error('the file has become shorter');
      this.#to += read;
    }
    return this.#buffer.subarray(this.#from, this.#from + length);
  }
}
