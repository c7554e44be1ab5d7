/** Counts a channel's anonymous readers on this node, including those that may come back with another connection. */
import { Deque } from '../../runtime/memory/deque.js';
import type { ConnectionEnd } from './types.js';

export class AnonymousReaders {
  #connected = 0;
  /** When each reader without a connection counts as gone. A new reader is assumed to be the earliest of them. Null if there never was one. */
  #leaving: Deque<number> | null = null;
  /** A reader has moved to another node. Until this time at least one reader is counted. */
  #staysOccupiedUntil: number | null = null;

  get count(): number {
    const min = this.#staysOccupiedUntil === null ? 0 : 1;
    return Math.max(this.#connected + (this.#leaving?.length ?? 0), min);
  }

  get hasLeaving(): boolean {
    return (this.#leaving?.length ?? 0) > 0 || this.#staysOccupiedUntil !== null;
  }

  add(): void {
    this.#connected++;
    this.#leaving?.shift();
  }

  /** The reader was there before the counting began, so it does not replace one that is leaving. */
  addEarlier(): void {
    this.#connected++;
  }

  remove(): void {
    this.#connected--;
  }

  onDisconnect(ending: ConnectionEnd, goneAt: number): void {
    this.#connected--;
    if (ending === 'moved') this.#staysOccupiedUntil = goneAt;
    else this.addLeaving(goneAt);
  }

  addLeaving(goneAt: number): void {
    this.#leaving ??= new Deque();
    this.#leaving.push(goneAt);
  }

  expire(now: number): void {
    while (this.#leaving !== null && this.#leaving.length > 0 && this.#leaving.peek()! <= now) this.#leaving.shift();
    if (this.#staysOccupiedUntil !== null && now >= this.#staysOccupiedUntil) this.#staysOccupiedUntil = null;
  }
}
