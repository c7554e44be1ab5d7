/**
 * Stores a group as two keys of a channel of its own, so that it has the same copies as messages. Only the owner of that channel
 * reads and writes them, so the lease of an owner also keeps two nodes from running one group.
 */

import type { WhenFull } from '../../../wire/client/groups.js';
import type { AppendResult } from '../../../wire/entry/entry.js';
import { newEntry } from '../../../wire/entry/entry-bytes.js';
import type { ChannelChoice } from '../../../wire/peer/patterns.js';
import type { BaseParts } from '../../host/base-parts.js';
import type { Channels } from '../../log/channels.js';
import { isShown } from '../../log/storage/keys/keys.js';
import { entryOfValue } from '../../log/storage/keys/values.js';
import { GROUP_PREFIX } from './names.js';
import type { SavedLedger } from './saved-ledger.js';

export interface GroupSettings {
  readonly choice: ChannelChoice;
  readonly leaseMs: number;
  /** `drop` if it was never set. */
  readonly whenFull?: WhenFull | undefined;
}

export interface SavedGroup {
  readonly settings: GroupSettings;
  readonly ledger: SavedLedger;
}

export interface StorageParts extends BaseParts {
  readonly channels: Channels;
}

export class GroupStorage {
  readonly #parts: StorageParts;
  readonly #channel: string;

  constructor(parts: StorageParts, group: string) {
    this.#parts = parts;
    this.#channel = GROUP_PREFIX + group;
  }

  /** This node owns the group, and has all that earlier owners have stored. */
  get isOwned(): boolean {
    const { channels, slices } = this.#parts;
    return channels.isReadable(this.#channel) && channels.lease.isValid(slices.now);
  }

  /** It changes with each write, by any node. */
  get version(): string {
    const keys = this.#parts.channels.store.keys.of(this.#channel);
    return `${keys?.newestOf('settings')?.version} ${keys?.newestOf('ledger')?.version}`;
  }

  /** Null if the group does not exist. */
  read(): SavedGroup | null {
    const [settings, ledger] = [this.#readKey('settings'), this.#readKey('ledger')];
    return settings === null || ledger === null ? null : { settings, ledger };
  }

  #readKey<Key extends keyof SavedGroup>(key: Key): SavedGroup[Key] | null {
    const { store } = this.#parts.channels;
    const keys = store.keys.of(this.#channel);
    const newest = keys?.newestOf(key);
    return isShown(newest) ? JSON.parse(entryOfValue(store, keys!, newest!).data as string) : null;
  }

  /** Null removes a key. `done` is called once, when all keys are committed or one has failed. A failed write may still be committed. */
  write(
    values: { readonly [K in keyof SavedGroup]?: SavedGroup[K] | null },
    done: (result: AppendResult) => void,
  ): void {
    const { channels, core, slices } = this.#parts;
    let pending = Object.keys(values).length;
    for (const [key, value] of Object.entries(values)) {
      const message = { channel: this.#channel, user: '', explicitId: core.newId(), publisher: '', seq: 0 };
      const entry = newEntry({ ...message, key, data: JSON.stringify(value) });
      const onResult = (result: AppendResult): void => {
        if (pending === 0) return;
        pending = result.ok ? pending - 1 : 0;
        if (pending === 0) done(result);
      };
      channels.append({ entry, firstTriedAt: slices.now, done: onResult }, slices.now);
    }
    core.requestFlush();
  }
}
