/**
 * Stores a group as keys of a channel of its own, so that it has the same copies as messages. Only the owner of that channel
 * reads and writes them, so the lease of an owner also keeps two nodes from running one group.
 *
 * The ledger of a group that is created in a lone period (log/storage/lone-period.ts) is *provisional*. Its version is
 * lower than all usual ones, so that it cannot replace the ledger of a cluster that this node is about to meet.
 */

import type { WhenFull } from '../../../wire/client/groups.js';
import type { AppendResult } from '../../../wire/entry/entry.js';
import { newEntry, STAMPS_PER_MS } from '../../../wire/entry/entry-bytes.js';
import { stampOfVersion, versionOf } from '../../../wire/entry/entry-head.js';
import type { ChannelChoice } from '../../../wire/peer/patterns.js';
import { placeAfter } from '../../../wire/position/pattern-position.js';
import type { BaseParts } from '../../host/base-parts.js';
import type { Channels } from '../../log/channels.js';
import { isShown, type Newest } from '../../log/storage/keys/keys.js';
import { entryOfValue } from '../../log/storage/keys/values.js';
import type { AttemptSettings } from './attempts.js';
import { GROUP_PREFIX } from './names.js';
import { emptyLedger, type Recheck, type SavedLedger } from './saved-ledger.js';

/** A provisional version is this prefix, which is a stamp from 1970, followed by the real stamp. */
const PROVISIONAL = versionOf(1, /* log */ '');

/** Besides its settings and its ledger, a group has a key with this prefix for each `Recheck`. Any node may set one. */
export const RECHECK_PREFIX = 'recheck:';

export interface GroupSettings extends AttemptSettings {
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
  readonly #group: string;
  readonly #channel: string;

  constructor(parts: StorageParts, group: string) {
    this.#parts = parts;
    this.#group = group;
    this.#channel = GROUP_PREFIX + group;
  }

  /** This node owns the group, and has all that earlier owners have stored. */
  get isOwned(): boolean {
    const { channels, slices } = this.#parts;
    return channels.isReadable(this.#channel) && channels.lease.isValid(slices.now) && !this.#awaitsMerge;
  }

  /**
   * A running cluster has sent this lone node its hold for the group, but the ledger comes only with the merge. A hold that
   * this node derived meanwhile would replace that one, and release the cluster's waiting jobs. Without a link no merge
   * is near, so the group then runs on.
   */
  get #awaitsMerge(): boolean {
    const { store, copies } = this.#parts.channels;
    return store.lone.isGroupOfPeer(this.#group) && [...copies.peers].some(({ isUp }) => isUp);
  }

  /** It changes with each write, by any node. */
  get version(): string {
    return `${this.#newestOf('settings')?.version} ${this.#newestOf('ledger')?.version}`;
  }

  /** Null if the group does not exist. */
  read(): SavedGroup | null {
    const settings = this.#readKey<GroupSettings>('settings');
    const ledger = this.#readKey<SavedLedger>('ledger') ?? this.#ledgerSinceDeletion();
    return settings === null || ledger === null ? null : { settings, ledger };
  }

  get recheckKeys(): string[] {
    const all = [...(this.#parts.channels.store.keys.of(this.#channel)?.allNewest() ?? [])];
    return all.filter((newest) => newest.key.startsWith(RECHECK_PREFIX) && isShown(newest)).map(({ key }) => key);
  }

  /** The key must be one of `recheckKeys`. */
  readRecheck(key: string): Recheck {
    return this.#readKey<Recheck>(key)!;
  }

  removeRecheck(key: string): void {
    this.#writeKeys({ [key]: null }, () => {});
  }

  /** For a group that does not exist: a stamp just before its deletion, or 0 if none is remembered. */
  get beforeDeletion(): number {
    const hold = this.#parts.channels.store.holds.byGroup.get(this.#group);
    return beforeMillisecondOf(this.#newestOf('settings')?.stamp ?? (hold?.mode === 'deleted' ? hold.version : 0));
  }

  /** A provisional ledger also loses against an earlier deletion of its group. The new group then begins at that deletion. */
  #ledgerSinceDeletion(): SavedLedger | null {
    const [settings, ledger] = [this.#newestOf('settings'), this.#newestOf('ledger')];
    if (!isShown(settings) || ledger === undefined || isShown(ledger)) return null;
    return ledger.stamp < settings!.stamp ? emptyLedger(placeAfter(beforeMillisecondOf(ledger.stamp))) : null;
  }

  /** After the lone period, gives a provisional ledger a usual version, so that it wins against those of later periods. */
  confirmLedger(): void {
    if (this.#parts.channels.store.lone.isAlone) return;
    const isProvisional = this.#newestOf('ledger')?.version.startsWith(PROVISIONAL);
    const ledger = isProvisional ? this.read()?.ledger : this.#ledgerSinceDeletion();
    if (ledger) this.write({ ledger }, () => {});
  }

  /** Undefined after the lone period, and after a deletion or clearing, which only a usual version can outrank. */
  #nextProvisionalVersion(): string | undefined {
    const { channels, slices } = this.#parts;
    if (!channels.store.lone.isAlone || channels.store.channel(this.#channel)?.clearedStamp) return undefined;
    const last = this.#newestOf('ledger')?.version;
    if (last !== undefined && !last.startsWith(PROVISIONAL)) return undefined;
    const lastStamp = last === undefined ? 0 : stampOfVersion(last.slice(PROVISIONAL.length));
    return PROVISIONAL + versionOf(Math.max(lastStamp + 1, channels.store.stampAt(slices.now)), /* log */ '');
  }

  #newestOf(key: keyof SavedGroup): Newest | undefined {
    return this.#parts.channels.store.keys.of(this.#channel)?.newestOf(key);
  }

  #readKey<Value>(key: string): Value | null {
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
    this.#writeKeys(values, done);
  }

  #writeKeys(values: Readonly<Record<string, unknown>>, done: (result: AppendResult) => void): void {
    const { channels, core, slices } = this.#parts;
    let pending = Object.keys(values).length;
    for (const [key, value] of Object.entries(values)) {
      const message = { channel: this.#channel, user: '', explicitId: core.newId(), publisher: '', seq: 0 };
      const version = key === 'ledger' && value !== null ? this.#nextProvisionalVersion() : undefined;
      const entry = newEntry({ ...message, key, version, data: JSON.stringify(value) });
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

/** Within a millisecond each slot counts its own stamps, so a job that follows a deletion can have the lower one. */
function beforeMillisecondOf(stamp: number): number {
  return Math.max(0, stamp - (stamp % STAMPS_PER_MS) - 1);
}
