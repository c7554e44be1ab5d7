/** Keys never expire, so a former holder of their slot has to give it up, and must be sent all of it if it is a holder again. */
import type { NodeId, Slot } from '../../wire/ids.js';
import type { Slices } from '../slices.js';
import type { Copies } from './copies.js';
import type { SlotState } from './slot.js';
import type { ChannelStore } from './store.js';

/** Costs (../slices.ts) of checking a slot, of removing one of its entries, and of giving up the rest. */
const CHECK_COST = 1;
const REMOVE_COST = 5;
const GIVE_UP_COST = 100;

export class FormerSlots {
  readonly #store: ChannelStore;
  readonly #copies: Copies;
  readonly #slices: Pick<Slices, 'now'>;
  /** Slots with keys of which this node is not a holder, and since when. */
  readonly #since = new Map<Slot, number>();
  /** The slot whose entries are being removed. */
  #leaving: SlotState | null = null;

  constructor(store: ChannelStore, copies: Copies, slices: Pick<Slices, 'now'>) {
    this.#store = store;
    this.#copies = copies;
    this.#slices = slices;
  }

  /** Gives up the slot if it is time. Its entries go first, one by one, as retention would remove them. */
  *check(number: Slot): Generator<number, void> {
    yield CHECK_COST;
    const slot = this.#store.findSlot(number);
    if (slot === undefined || this.#copies.table === null) return;
    const holders = [this.#copies.table, this.#copies.nextTable].flatMap((table) => table?.holdersOf(number) ?? []);
    this.#forgetFormerHolders(slot, holders);
    if (!this.#isDue(slot, holders)) return;
    this.#leaving = slot;
    for (const channel of [...slot.channels]) {
      while (this.#leaving === slot && channel.length > 0 && this.#ownerHasAll(slot)) {
        this.#store.removeFirst(channel, 'size', this.#slices.now);
        yield REMOVE_COST;
      }
    }
    this.finish();
    yield GIVE_UP_COST;
  }

  /** Gives up at once what is left of that slot. If this node became its holder again, no peer would send it the removed entries. */
  finish(): void {
    const slot = this.#leaving;
    this.#leaving = null;
    if (slot === null || !this.#ownerHasAll(slot)) return;
    this.#since.delete(slot.number);
    this.#store.giveUp(slot, this.#slices.now);
  }

  /** Forgets what other former holders have confirmed, because they give up the slot too. */
  #forgetFormerHolders(slot: SlotState, holders: readonly NodeId[]): void {
    const targets = this.#copies.targetsOf(slot);
    const others = new Set(
      [...this.#copies.peers].filter((peer) => !holders.includes(peer.id) && !targets.includes(peer)),
    );
    for (const log of slot.logs) log.removePeers(others);
  }

  #isDue(slot: SlotState, holders: readonly NodeId[]): boolean {
    const { number } = slot;
    const { now } = this.#slices;
    if (holders.includes(this.#copies.self.id)) {
      this.#since.delete(number);
      return false;
    }
    const since = this.#since.get(number) ?? now;
    this.#since.set(number, since);
    const hasWaited = now - since >= this.#store.options.formerHolderMs;
    return hasWaited && this.#copies.isStableFor(0, now) && this.#ownerHasAll(slot);
  }

  #ownerHasAll(slot: SlotState): boolean {
    const [owner] = this.#copies.targetsOf(slot);
    return (
      owner !== undefined && slot.logs.every((log) => log.writer === null || log.progressOf(owner).match >= log.end)
    );
  }
}
