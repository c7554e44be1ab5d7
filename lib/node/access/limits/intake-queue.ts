/**
 * The order in which waiting publishers pass the intake. In a single line, a chat message would wait behind megabytes
 * of bulk traffic. There are therefore several lines, and those with waiters get equal shares of the bytes.
 */

/** Small requests have their own line, because a flood of them would hold up the light connections. */
export type LineName = 'lightConnections' | 'smallRequests' | 'heavy';

interface Line<T> {
  /** In the order of arrival. */
  readonly waiters: Set<T>;
  /** How many more bytes it has got than the line whose turn it was last. Never negative, so an empty line cannot save up. */
  bytes: number;
}

export class IntakeQueue<T> {
  /** Invariant: no waiter is in two lines. */
  readonly #byName: Readonly<Record<LineName, Line<T>>> = {
    lightConnections: { waiters: new Set(), bytes: 0 },
    smallRequests: { waiters: new Set(), bytes: 0 },
    heavy: { waiters: new Set(), bytes: 0 },
  };
  readonly #lines = Object.values(this.#byName);
  #lastTaken = this.#byName.heavy;

  get size(): number {
    const { lightConnections, smallRequests, heavy } = this.#byName;
    return lightConnections.waiters.size + smallRequests.waiters.size + heavy.waiters.size;
  }

  /** A waiter that is already in a line keeps its place. */
  add(waiter: T, name: LineName): void {
    if (!this.#lines.some(({ waiters }) => waiters.has(waiter))) this.#byName[name].waiters.add(waiter);
  }

  delete(waiter: T): void {
    for (const { waiters } of this.#lines) waiters.delete(waiter);
  }

  /** Removes and returns the waiter whose turn it is. */
  take(): T | undefined {
    let next: Line<T> | undefined;
    for (const line of this.#lines)
      if (line.waiters.size > 0 && line.bytes < (next?.bytes ?? Number.POSITIVE_INFINITY)) next = line;
    if (next === undefined) return undefined;
    const level = next.bytes;
    for (const line of this.#lines) line.bytes = Math.max(0, line.bytes - level);
    this.#lastTaken = next;
    const [waiter] = next.waiters;
    next.waiters.delete(waiter!);
    return waiter;
  }

  /** Counts bytes of the waiter that was taken last. */
  charge(bytes: number): void {
    this.#lastTaken.bytes += bytes;
  }
}
