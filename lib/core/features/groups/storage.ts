/**
 * Stores a group as two keys of a channel of its own, so that it has the same copies as messages. Only the owner of that channel
 * reads and writes them, so the lease of an owner also keeps two nodes from running one group.
 *
 * In a node's lone period, the ledger has the key `lone` instead (lone-ledger.ts). The newest value of a key wins, so it
 * could otherwise replace the ledger of a cluster that this node is about to meet.
 */

import type { WhenFull } from '../../../wire/client/groups.js';
import type { AppendResult } from '../../../wire/entry/entry.js';
import { newEntry } from '../../../wire/entry/entry-bytes.js';
import type { ChannelChoice } from '../../../wire/peer/patterns.js';
import type { BaseParts } from '../../host/base-parts.js';
import type { Channels } from '../../log/channels.js';
import { isShown } from '../../log/storage/keys/keys.js';
import { entryOfValue } from '../../log/storage/keys/values.js';
import { Selection } from '../patterns/selection.js';
import { finishedIn, type IsFinished, type LoneLedger } from './lone-ledger.js';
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

interface Stored extends SavedGroup {
  readonly lone: LoneLedger;
}

/** Null removes a key. */
type Changes<T> = { readonly [K in keyof T]?: T[K] | null };

const KEYS = ['settings', 'ledger', 'lone'] as const;

export interface StorageParts extends BaseParts {
  readonly channels: Channels;
}

export class GroupStorage {
  readonly #parts: StorageParts;
  readonly #group: string;
  readonly #channel: string;
  /** Cache of `LoneLedger.after`. */
  #loneAfter: LoneLedger['after'] | undefined;

  constructor(parts: StorageParts, group: string) {
    this.#parts = parts;
    this.#group = group;
    this.#channel = GROUP_PREFIX + group;
  }

  /** This node owns the group, and has all that earlier owners have stored. */
  get isOwned(): boolean {
    const { channels, slices } = this.#parts;
    if (channels.store.lone.isGroupOfPeer(this.#group) && [...channels.copies.peers].some(({ isUp }) => isUp))
      return false;
    return channels.isReadable(this.#channel) && channels.lease.isValid(slices.now);
  }

  /** It changes with each write, by any node. */
  get version(): string {
    const keys = this.#parts.channels.store.keys.of(this.#channel);
    return `${keys?.newestOf('settings')?.version} ${keys?.newestOf('ledger')?.version} ${keys?.newestOf('lone')?.version}`;
  }

  /** The stamp of the last write; 0 if nothing is stored. */
  get stamp(): number {
    const keys = this.#parts.channels.store.keys.of(this.#channel);
    return Math.max(...KEYS.map((key) => keys?.newestOf(key)?.stamp ?? 0));
  }

  /** Null if the group does not exist. */
  read(): SavedGroup | null {
    const [settings, ledger] = [
      this.#readKey('settings'),
      this.#readKey('ledger') ?? this.#readKey('lone')?.ledger ?? null,
    ];
    return settings === null || ledger === null ? null : { settings, ledger };
  }

  finishedAlone(): IsFinished | undefined {
    const lone = this.#readKey('lone');
    return lone === null ? undefined : finishedIn(lone);
  }

  /** Moves the ledger to its usual key, where nodes of 1.0.0-rc.3 find it, and where no later lone period replaces it. */
  moveLoneLedger(): void {
    const { store, copies } = this.#parts.channels;
    if (store.lone.isAlone || (!copies.hasOtherMembers && copies.nextTable === null)) return;
    if (!this.#has('lone') || this.#has('ledger') || !this.#has('settings')) return;
    // after a merge, the finished messages come again as late entries, so the key has to stay
    const removal = copies.hasOtherMembers ? {} : { lone: null };
    this.#writeKeys({ ledger: this.#readKey('lone')!.ledger }, ({ ok }) => ok && this.#writeKeys(removal, () => {}));
  }

  #has(key: keyof Stored): boolean {
    return isShown(this.#parts.channels.store.keys.of(this.#channel)?.newestOf(key));
  }

  #readKey<Key extends keyof Stored>(key: Key): Stored[Key] | null {
    const { store } = this.#parts.channels;
    const keys = store.keys.of(this.#channel);
    const newest = keys?.newestOf(key);
    return isShown(newest) ? JSON.parse(entryOfValue(store, keys!, newest!).data as string) : null;
  }

  /** `done` is called once, when all keys are committed or one has failed. A failed write may still be committed. */
  write(values: Changes<SavedGroup>, done: (result: AppendResult) => void): void {
    const { lone } = this.#parts.channels.store;
    const { ledger, settings } = values;
    if (ledger === null && this.#has('lone')) {
      lone.onGroupDeleted(this.#group);
      return this.#writeKeys({ ...values, lone: null }, done);
    }
    if (!ledger || !lone.isAlone || this.#has('ledger')) return this.#writeKeys(values, done);
    // only the creation of a group writes both
    if (settings) lone.onGroupCreated(this.#group, new Selection(settings.choice), ledger.upTo.stamp);
    this.#loneAfter ??= settings ? ledger.upTo : this.#readKey('lone')!.after;
    this.#writeKeys(
      { lone: { ledger, after: this.#loneAfter, logSeed: lone.logSeed }, ...(settings && { settings }) },
      done,
    );
  }

  #writeKeys(values: Changes<Stored>, done: (result: AppendResult) => void): void {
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
