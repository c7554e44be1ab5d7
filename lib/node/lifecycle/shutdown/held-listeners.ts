/**
 * Keeps the present listeners for a signal from running, by putting a placeholder in the place of each. Like the wrapper of `once`, a
 * placeholder names its listener in the property `listener`, so `process.off` and `process.listeners` work as before.
 */
export type SignalListener = ((signal: NodeJS.Signals, number?: number) => void) & { readonly listener?: unknown };

/** False in Bun, whose `process` ignores the property `listener`. */
export function canHoldListeners(): boolean {
  const emitter: NodeJS.EventEmitter = process;
  const event = Symbol('probe');
  const listener = (): void => undefined;
  const placeholder = Object.assign(() => undefined, { listener });
  emitter.on(event, placeholder).off(event, listener);
  const wasRemoved = emitter.listenerCount(event) === 0;
  emitter.off(event, placeholder);
  return wasRemoved;
}

/** Returns a function that puts the listeners back, and returns those that the app has not removed since. */
export function holdListeners(signal: NodeJS.Signals, own: SignalListener): () => SignalListener[] {
  const others = (): SignalListener[] =>
    (process.rawListeners(signal) as SignalListener[]).filter((listener) => listener !== own);
  /** Keeps the order. The listener `own` stays meanwhile, because a signal would end a process that has none. */
  const replaceEach = (replace: (listener: SignalListener) => SignalListener): void => {
    const listeners = others();
    // from the end, because `off` removes the last match, which could be a placeholder of the same function
    for (const listener of [...listeners].reverse()) process.off(signal, listener);
    for (const listener of listeners) process.on(signal, replace(listener));
  };
  const byPlaceholder = new Map<SignalListener, SignalListener>();
  replaceEach((listener) => {
    const placeholder = Object.assign(() => undefined, { listener: listener.listener ?? listener });
    byPlaceholder.set(placeholder, listener);
    return placeholder;
  });
  return () => {
    const held = others().flatMap((listener) => byPlaceholder.get(listener) ?? []);
    replaceEach((listener) => byPlaceholder.get(listener) ?? listener);
    return held;
  };
}
