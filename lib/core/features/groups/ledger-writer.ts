/**
 * Stores a group's ledger, and holds back the answers to calls until the ledger is committed with their changes. One write is under
 * way at a time, and serves all calls that have come before it.
 */

import type { GroupLedger } from './ledger.js';
import type { GroupStorage } from './storage.js';

/** `inWrite` are the calls that the write under way serves. `unwritten` are those that wait for the next write, and may be none. */
type WriteState<Call> =
  /** No write is needed. */
  | { readonly kind: 'saved' }
  /** The ledger has changed, and the next `save` begins a write. */
  | { readonly kind: 'changed'; readonly unwritten: Call[] }
  /** A write is under way, and no other has to follow it. */
  | { readonly kind: 'writing'; readonly inWrite: Call[] }
  /** The ledger has changed during a write, so another write has to follow it. */
  | { readonly kind: 'changed-while-writing'; readonly inWrite: Call[]; readonly unwritten: Call[] };

interface WriteListener<Call> {
  answer(call: Call): void;
  /** Follows the answers to the calls of a write. */
  onSaved(): void;
  /** The write may still be committed, so the group has to be read from its storage again. */
  onFailed(): void;
}

export class LedgerWriter<Call> {
  readonly #ledger: GroupLedger;
  readonly #storage: GroupStorage;
  readonly #listener: WriteListener<Call>;
  #state: WriteState<Call> = { kind: 'saved' };
  #savedStamp: number;
  /** The version of the storage after the last write of this node. */
  #version: string;

  constructor(ledger: GroupLedger, savedStamp: number, storage: GroupStorage, listener: WriteListener<Call>) {
    this.#ledger = ledger;
    this.#savedStamp = savedStamp;
    this.#storage = storage;
    this.#listener = listener;
    this.#version = storage.version;
  }

  /** False once another node may have run the group. */
  get isSoleWriter(): boolean {
    return this.#storage.isOwned && this.#storage.version === this.#version;
  }

  /** Writing the group's settings changes the version too, which must not be mistaken for a write by another node. */
  onSettingsWritten(): void {
    this.#version = this.#storage.version;
  }

  /** The stamp of the ledger's position in the last write that has begun. */
  get savedStamp(): number {
    return this.#savedStamp;
  }

  get isWriting(): boolean {
    return 'inWrite' in this.#state;
  }

  get #unwritten(): Call[] {
    return 'unwritten' in this.#state ? this.#state.unwritten : [];
  }

  get #inWrite(): Call[] {
    return 'inWrite' in this.#state ? this.#state.inWrite : [];
  }

  findCall(matches: (call: Call) => boolean): Call | undefined {
    return this.#unwritten.find(matches) ?? this.#inWrite.find(matches);
  }

  /** Removes and returns the calls that have no answer yet. */
  takeCalls(): Call[] {
    return [...this.#unwritten.splice(0), ...this.#inWrite.splice(0)];
  }

  markChanged(): void {
    const state = this.#state;
    if (state.kind === 'saved') this.#state = { kind: 'changed', unwritten: [] };
    else if (state.kind === 'writing') this.#state = { ...state, kind: 'changed-while-writing', unwritten: [] };
  }

  answerAfterSave(call: Call): void {
    this.markChanged();
    this.#unwritten.push(call);
  }

  /** Begins a write if one is needed and none is under way. The ledger must be loaded. */
  save(): void {
    if (this.#state.kind !== 'changed') return;
    const ledger = this.#ledger.toSaved();
    this.#state = { kind: 'writing', inWrite: this.#state.unwritten };
    this.#savedStamp = ledger.upTo.stamp;
    this.#storage.write({ ledger }, ({ ok }) => (ok ? this.#onCommitted() : this.#listener.onFailed()));
    this.#version = this.#storage.version;
  }

  #onCommitted(): void {
    for (const lease of this.#ledger.leases) lease.onCommitted();
    for (const call of this.#inWrite) this.#listener.answer(call);
    const state = this.#state;
    this.#state =
      state.kind === 'changed-while-writing' ? { kind: 'changed', unwritten: state.unwritten } : { kind: 'saved' };
    this.#listener.onSaved();
  }
}
