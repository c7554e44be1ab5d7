/**
 * An empty channel is remembered for days, so that a returning reader learns whether it has missed anything. To save
 * memory, the channel is *packed* into a short Latin-1 string with these fields (encoded as in wire/bytes.ts):
 *
 *   lastEntryAt  lastStamp  removedStamp  clearedStamp  removedClearing  hasExpired  soleUser  pastLogs  (log 8  last)*
 */

import { ByteReader, ByteWriter, UINT_BYTES_MAX } from '../../../wire/bytes.js';
import type { LogId } from '../../../wire/ids.js';
import type { ChannelRemains } from './channel.js';
import type { PastLogs } from './past-logs.js';

export type PackedChannel = string & { readonly isPackedChannel: true };

/** The heap overhead of a packed channel: the string headers of its name and its data, and its map entry. */
const OVERHEAD_BYTES = 88;

class RemainsWriter extends ByteWriter {
  pack(remains: ChannelRemains): PackedChannel {
    this.clear();
    this.reserve((8 + 2 * remains.parts.length) * UINT_BYTES_MAX + remains.pastLogs.length);
    this.zigzag(Math.ceil(remains.lastEntryAt));
    this.uint(remains.lastStamp);
    this.uint(remains.removedStamp);
    this.uint(remains.clearedStamp);
    this.uint(remains.removedClearing);
    this.uint(Number(remains.hasExpired));
    this.zigzag(remains.soleUser);
    this.text(remains.pastLogs);
    for (const [log, last] of remains.parts) {
      this.logId(log);
      this.uint(last);
    }
    return this.buffer.toString('latin1', 0, this.length) as PackedChannel;
  }
}

class RemainsReader extends ByteReader {
  unpack(): ChannelRemains {
    const remains = {
      lastEntryAt: this.zigzag(),
      lastStamp: this.uint(),
      removedStamp: this.uint(),
      clearedStamp: this.uint(),
      removedClearing: this.uint(),
      hasExpired: this.uint() > 0,
      soleUser: this.zigzag(),
      pastLogs: this.text(this.buffer.length) as PastLogs,
      parts: [] as [LogId, number][],
    };
    while (!this.atEnd) remains.parts.push([this.logId(), this.uint()]);
    return remains;
  }
}

const writer = new RemainsWriter(256);

export function packRemains(remains: ChannelRemains): PackedChannel {
  return writer.pack(remains);
}

export function unpackRemains(packed: PackedChannel): ChannelRemains {
  return new RemainsReader(Buffer.from(packed, 'latin1')).unpack();
}

export function bytesOfPacked(name: string, packed: PackedChannel): number {
  return OVERHEAD_BYTES + name.length + packed.length;
}
