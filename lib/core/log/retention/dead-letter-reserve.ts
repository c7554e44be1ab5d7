/**
 * Dead letters are usually the oldest messages of a node, so a full node would evict them first. It spares them within
 * a share of its memory, beyond which the groups with the most dead letters lose their oldest.
 */
import { DEAD_LETTER_PREFIX } from '../../../wire/client/groups.js';
import type { Channel } from '../storage/channel.js';
import type { ChannelStore } from '../storage/store.js';

/** Of the memory that keys leave. It is half of what waiting work leaves to other history (waiting-work.ts). */
const SHARE = 1 / 16;

export class DeadLetterReserve {
  readonly #store: ChannelStore;
  #bytesPerGroup = 0;

  constructor(store: ChannelStore) {
    this.#store = store;
  }

  /** Divides the reserve equally, except that what a group does not need goes to the others. */
  divide(): void {
    const store = this.#store;
    const sizes = [...store.holds.backlogs]
      .map(({ hold }) => store.channel(DEAD_LETTER_PREFIX + hold.group)?.bytes ?? 0)
      .sort((a, b) => a - b);
    let left = SHARE * (store.options.historyBytesPerNode - store.keys.bytes);
    for (const [i, bytes] of sizes.entries()) {
      this.#bytesPerGroup = left / (sizes.length - i);
      left -= Math.min(bytes, this.#bytesPerGroup);
    }
  }

  spares({ name, bytes }: Channel): boolean {
    return bytes <= this.#bytesPerGroup && this.#store.holds.ofDeadLetters(name) !== undefined;
  }
}
