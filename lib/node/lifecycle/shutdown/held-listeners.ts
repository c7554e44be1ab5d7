/**
 * Keeps the app's listeners for a signal from running, by putting a placeholder in the place of each. Like the wrapper of `once`, a
 * placeholder names its listener in the property `listener`, so `process.off` and `process.listeners` work as before.
 */
import { constants } from 'node:os';

type SignalListener = ((signal: NodeJS.Signals, number?: number) => void) & { readonly listener?: unknown };

/** False in Bun, whose `process` ignores the property `listener`, and once zone.js is loaded, which wraps all listeners. */
export function canHoldListeners(): boolean {
  const emitter: NodeJS.EventEmitter = process;
  const event = Symbol('probe');
  const listener = (): void => undefined;
  const placeholder = Object.assign(() => undefined, { listener });
  const isUnwrapped = emitter.on(event, placeholder).rawListeners(event)[0] === placeholder;
  const wasRemoved = emitter.off(event, listener).listenerCount(event) === 0;
  emitter.off(event, placeholder);
  return isUnwrapped && wasRemoved;
}

export class HeldListeners {
  readonly #signal: NodeJS.Signals;
  readonly #own: SignalListener;
  /** By placeholder. */
  readonly #held = new WeakMap<SignalListener, SignalListener>();
  #isReleased = false;

  /** Holds all present and future listeners except `own`. Each placeholder calls `own`, in case the app has removed that. */
  constructor(signal: NodeJS.Signals, own: SignalListener) {
    this.#signal = signal;
    this.#own = own;
    this.#holdAll();
    process.on('newListener', this.#onNewListener);
  }

  release(): void {
    this.#isReleased = true;
    process.off('newListener', this.#onNewListener);
    this.#replaceEach((listener) => this.#held.get(listener) ?? listener);
  }

  /** Runs the released listeners as the signal would have. */
  run(): void {
    for (const listener of this.#listeners) listener.call(process, this.#signal, constants.signals[this.#signal]);
  }

  /** The event comes before the listener is added. No signal is delivered before the microtask. */
  readonly #onNewListener = (event: string | symbol): void => {
    if (event === this.#signal) queueMicrotask(() => this.#holdAll());
  };

  #holdAll(): void {
    if (this.#isReleased || this.#listeners.every((listener) => this.#held.has(listener))) return;
    this.#replaceEach((listener) => (this.#held.has(listener) ? listener : this.#placeholderFor(listener)));
  }

  #placeholderFor(listener: SignalListener): SignalListener {
    const placeholder = Object.assign(() => this.#own(this.#signal), { listener: listener.listener ?? listener });
    this.#held.set(placeholder, listener);
    return placeholder;
  }

  get #listeners(): SignalListener[] {
    return (process.rawListeners(this.#signal) as SignalListener[]).filter((listener) => listener !== this.#own);
  }

  /** Keeps the order. The listener `own` stays meanwhile, because a signal would end a process that has none. */
  #replaceEach(replace: (listener: SignalListener) => SignalListener): void {
    const listeners = this.#listeners;
    // from the end, because `off` removes the last match, which could be a placeholder of the same function
    for (const listener of [...listeners].reverse()) process.off(this.#signal, listener);
    for (const listener of listeners) process.on(this.#signal, replace(listener));
  }
}
