/**
 * A priority queue of events: a 4-ary heap, sorted by time, and by `order` if times are equal. Only numbers move in the heap.
 * The items themselves stay where they are in a separate array, because moving references slows down garbage collection.
 */
interface Timed {
  readonly time: number;
  readonly order: number;
}

export class Queue<T extends Timed> {
  #size = 0;
  /** By place in the heap: the item's time. */
  #times = new Float64Array(1_024);
  /** By place in the heap: the item's index in `#items`. */
  #indexes = new Int32Array(1_024);
  readonly #items: (T | undefined)[] = [];
  /** Unused indexes in `#items`. */
  readonly #freeIndexes: number[] = [];

  peek(): T | undefined {
    return this.#size > 0 ? this.#items[this.#indexes[0] as number] : undefined;
  }

  push(item: T): void {
    const { time, order } = item;
    const index = this.#freeIndexes.pop() ?? this.#items.length;
    this.#items[index] = item;
    let place = this.#size++;
    if (place === this.#times.length) this.#grow();
    const times = this.#times;
    const indexes = this.#indexes;
    while (place > 0) {
      const parent = (place - 1) >> 2;
      const parentTime = times[parent] as number;
      if (parentTime < time || (parentTime === time && this.#orderAt(parent) < order)) break;
      indexes[place] = indexes[parent] as number;
      times[place] = parentTime;
      place = parent;
    }
    indexes[place] = index;
    times[place] = time;
  }

  pop(): T | undefined {
    if (this.#size === 0) return undefined;
    const index = this.#indexes[0] as number;
    const first = this.#items[index];
    this.#items[index] = undefined;
    this.#freeIndexes.push(index);
    this.#size -= 1;
    if (this.#size > 0) this.#sink(this.#times[this.#size] as number, this.#indexes[this.#size] as number);
    return first;
  }

  /** Puts an item at the top of the heap, where `pop` has taken one, and moves it down to its place. */
  #sink(time: number, index: number): void {
    const times = this.#times;
    const indexes = this.#indexes;
    let place = 0;
    for (;;) {
      const firstChild = 4 * place + 1;
      const end = Math.min(firstChild + 4, this.#size);
      if (firstChild >= end) break;
      let earliest = firstChild;
      let earliestTime = times[firstChild] as number;
      for (let child = firstChild + 1; child < end; child++) {
        const childTime = times[child] as number;
        if (childTime > earliestTime) continue;
        if (childTime === earliestTime && this.#orderAt(child) > this.#orderAt(earliest)) continue;
        earliest = child;
        earliestTime = childTime;
      }
      if (earliestTime > time || (earliestTime === time && this.#orderAt(earliest) > this.#orderOf(index))) break;
      indexes[place] = indexes[earliest] as number;
      times[place] = earliestTime;
      place = earliest;
    }
    indexes[place] = index;
    times[place] = time;
  }

  #orderAt(place: number): number {
    return this.#orderOf(this.#indexes[place] as number);
  }

  #orderOf(index: number): number {
    return (this.#items[index] as T).order;
  }

  #grow(): void {
    const times = new Float64Array(this.#times.length * 2);
    const indexes = new Int32Array(this.#indexes.length * 2);
    times.set(this.#times);
    indexes.set(this.#indexes);
    this.#times = times;
    this.#indexes = indexes;
  }
}
