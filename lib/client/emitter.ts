/** A small typed event emitter, because browsers do not have Node's. */

/** A function that receives the value of an event. */
export type Listener<T> = (event: T) => void;

/** A wrapper made by `once` has the application's listener in its field `once`, so that `off` can find it. */
type Registered = Listener<never> & { once?: unknown };

export class Emitter<Events> {
  readonly #listeners = new Map<keyof Events, Registered[]>();

  /** @internal Vue and Alpine do not wrap a tagged object in a proxy, through which private fields cannot be read. */
  get [Symbol.toStringTag](): string {
    return 'halod';
  }

  /** Calls the listener each time the event fires. */
  on<K extends keyof Events>(event: K, listener: Listener<Events[K]>): this {
    // copy the list, because `emit` may be iterating over the old one
    this.#listeners.set(event, [...(this.#listeners.get(event) ?? []), listener]);
    return this;
  }

  /** Removes a listener. */
  off<K extends keyof Events>(event: K, listener: Listener<Events[K]>): this {
    const isOther = (other: Registered): boolean => other !== listener && other.once !== listener;
    this.#listeners.set(event, this.#listeners.get(event)?.filter(isOther) ?? []);
    return this;
  }

  /** Calls the listener only the next time the event fires. */
  once<K extends keyof Events>(event: K, listener: Listener<Events[K]>): this {
    const wrapper: Listener<Events[K]> = (value) => {
      this.off(event, wrapper);
      listener(value);
    };
    (wrapper as Registered).once = listener;
    return this.on(event, wrapper);
  }

  protected hasListener(event: keyof Events): boolean {
    return !!this.#listeners.get(event)?.length;
  }

  /** Returns false if there is no listener. A listener's error becomes an uncaught exception, and the others still run. */
  protected emit<K extends keyof Events>(event: K, value: Events[K]): boolean {
    const listeners = this.#listeners.get(event) as Listener<Events[K]>[] | undefined;
    if (!listeners) return false;
    for (const listener of listeners) {
      try {
        listener(value);
      } catch (error) {
        queueMicrotask(() => {
          throw error;
        });
      }
    }
    return listeners.length > 0;
  }
}
