/**
 * The values that a peer has erased on this node ahead of their deletion. This happens because kept values are sent
 * before the logs. Readers still show such a value. They usually get the deletion a moment later, but its sender may
 * fail first, and then the owner has to tell them in another way (owner/key-upkeep.ts).
 */

import { type DeletionTarget, idOfTarget, isTarget } from '../../../../wire/entry/deletion.js';
import type { EntryReader } from '../../../../wire/entry/entry-reader.js';

export interface EarlyErasure extends Pick<EntryReader, 'channel' | 'deletedAs' | 'dataStamp' | 'version' | 'user'> {
  readonly key: string;
  readonly since: number;
  /** This node served the channel when the value was erased, so its readers need the deletion or a gap. */
  readonly owesGap: boolean;
}

/** No channel name has a line break. */
const nameOf = (channel: string, id: string): string => `${channel}\n${id}`;

export class EarlyErasures {
  /** By channel and message id, which several users may share. Invariant: no set is empty. */
  readonly #byId = new Map<string, Set<EarlyErasure>>();

  *[Symbol.iterator](): Iterator<EarlyErasure> {
    for (const erasures of this.#byId.values()) yield* erasures;
  }

  add(value: EntryReader, owesGap: boolean, since: number): void {
    const { channel, deletedAs, dataStamp, version, user } = value;
    const name = nameOf(channel, deletedAs);
    const erasure = { channel, deletedAs, dataStamp, version, user, key: value.tagged!.key!, since, owesGap };
    this.#byId.set(name, new Set(this.#byId.get(name)).add(erasure));
  }

  delete(erasure: EarlyErasure): void {
    const name = nameOf(erasure.channel, erasure.deletedAs);
    const erasures = this.#byId.get(name);
    if (erasures?.delete(erasure) && erasures.size === 0) this.#byId.delete(name);
  }

  /** Drops the erasures that this deletion explains, and returns whether there were any. */
  onDeletion(channel: string, target: DeletionTarget, stamp: number): boolean {
    const explained = [...(this.#byId.get(nameOf(channel, idOfTarget(target))) ?? [])].filter(
      ({ dataStamp, deletedAs, user }) => dataStamp < stamp && isTarget(target, deletedAs, user),
    );
    for (const erasure of explained) this.delete(erasure);
    return explained.length > 0;
  }
}
