/**
 * A receipt says where the jobs of a batch are, so that any node can pass a worker's reports to the present owners of
 * their slots. It is `<name>.<count of jobs>.<numbers>`, where the numbers (bytes.ts) are in base64url:
 *
 *   lossStamp  (slot  number)*
 *
 * The jobs come first, in the order of the batch. Each further pair is the gap of a slot.
 */

import { HalodError } from '../../../base/errors.js';
import { LIMITS } from '../../../base/limits.js';
import { ByteReader, ByteWriter, UINT_BYTES_MAX } from '../../../wire/bytes.js';
import type { Slot } from '../../../wire/ids.js';

/** Jobs are numbered from 1. */
export const GAP_NUMBER = 0;

const RECEIPT = /^([\w-]{1,64})\.(\d{1,4})(?:\.([\w-]{1,65536}))?$/;

export interface BatchItem {
  readonly slot: Slot;
  readonly number: number;
}

export interface Receipt {
  /** The receipt that the leases have. */
  readonly name: string;
  readonly count: number;
  readonly items: readonly BatchItem[];
  /** If the batch has a gap for a loss of the whole cluster, the stamp of that loss; otherwise 0. */
  readonly lossStamp: number;
}

class NumbersWriter extends ByteWriter {
  write({ lossStamp, items }: Receipt): string {
    this.clear();
    this.reserve((1 + 2 * items.length) * UINT_BYTES_MAX);
    this.uint(lossStamp);
    for (const { slot, number } of items) {
      this.uint(slot);
      this.uint(number);
    }
    return this.buffer.toString('base64url', 0, this.length);
  }
}

class NumbersReader extends ByteReader {
  read(): Pick<Receipt, 'lossStamp' | 'items'> {
    const lossStamp = this.uint();
    const items: BatchItem[] = [];
    while (!this.atEnd) items.push({ slot: this.uint(), number: this.uint() });
    return { lossStamp, items };
  }
}

const writer = new NumbersWriter(1_024);

export function formatReceipt(receipt: Receipt): string {
  const { name, count, items, lossStamp } = receipt;
  return items.length + lossStamp === 0 ? `${name}.${count}` : `${name}.${count}.${writer.write(receipt)}`;
}

/** A receipt of the right form that no node has written names no items. @throws HalodError `bad-request` */
export function parseReceipt(text: unknown, slots: number): Receipt {
  const [, name, count, numbers = ''] = (typeof text === 'string' && RECEIPT.exec(text)) || [];
  if (name === undefined || Number(count) > LIMITS.patternPageMax)
    throw new HalodError('bad-request', 'pass the receipt that came with the messages');
  const nothing = { name, count: Number(count), items: [], lossStamp: 0 };
  try {
    const content = new NumbersReader(Buffer.from(numbers, 'base64url')).read();
    return content.items.every(({ slot }) => slot < slots) ? { ...nothing, ...content } : nothing;
  } catch {
    return nothing;
  }
}
