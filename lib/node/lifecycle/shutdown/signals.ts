/**
 * Shuts down the nodes of this process on SIGTERM and SIGINT. The app's own handlers run after that, because most of them close the
 * server or exit, which would end the handover. They decide when the process ends. Without any, it ends with the nodes.
 */
import { constants } from 'node:os';
import { canHoldListeners, HeldListeners } from './held-listeners.js';

const SIGNALS = ['SIGINT', 'SIGTERM'] as const;
/** One Ctrl-C can arrive twice: from the terminal, and from a parent such as `npm run`, which forwards it. */
const SAME_KEYSTROKE_MS = 250;
const EXIT_BY_SIGINT = 130;
/** The symbol is global, because a bundler may load this module twice, and each copy would take the other for the app. */
const SHARED = Symbol.for('halod.signals');

export interface SignalTarget {
  shutDown(): Promise<void>;
  /** Called after `shutDown`, unless the app's own handler is left to end the process. */
  beforeExit(): Promise<void>;
}

/** Returns a function that ends the watch. */
export function watchSignals(target: SignalTarget): () => void {
  const marked = process as { [SHARED]?: ProcessSignals };
  marked[SHARED] ??= new ProcessSignals();
  return marked[SHARED].add(target);
}

class ProcessSignals {
  readonly #targets = new Set<SignalTarget>();
  /** Null while this object does not listen, and empty if the runtime cannot hold listeners. */
  #held: HeldListeners[] | null = null;
  /** Null unless a shutdown is under way. */
  #beganAt: number | null = null;
  /** Whether the latest signal has reached a handler of the app, because that could not be held. */
  #hasHandlerRun = false;

  add(target: SignalTarget): () => void {
    this.#targets.add(target);
    this.#listen();
    return () => {
      this.#targets.delete(target);
      if (this.#targets.size === 0 && this.#beganAt === null) this.#stopListening();
    };
  }

  #listen(): void {
    if (this.#held !== null) return;
    for (const signal of SIGNALS) process.prependListener(signal, this.#onSignal);
    const signals = canHoldListeners() ? SIGNALS : [];
    // the placeholders begin the shutdown too, or they would swallow the signal after the app's `removeAllListeners`
    this.#held = signals.map((signal) => new HeldListeners(signal, this.#onSignal, this.#begin));
  }

  #stopListening(): void {
    for (const listeners of this.#held ?? []) listeners.release();
    for (const signal of SIGNALS) process.off(signal, this.#onSignal);
    this.#held = null;
  }

  readonly #onSignal = (signal: NodeJS.Signals): void => {
    if (signal === 'SIGINT' && this.#beganAt !== null && performance.now() - this.#beganAt > SAME_KEYSTROKE_MS) {
      process.off('exit', warnOfEarlyExit);
      process.exit(EXIT_BY_SIGINT);
    }
    // checked for later signals too, because some frameworks exit by removing their handler and raising the signal again
    this.#hasHandlerRun = this.#held?.length === 0 && this.#hasHandler(signal);
    this.#begin(signal);
  };

  readonly #begin = (signal: NodeJS.Signals): void => {
    if (this.#beganAt !== null) return;
    this.#beganAt = performance.now();
    void this.#run(signal);
  };

  #hasHandler(signal: NodeJS.Signals): boolean {
    return process.listeners(signal).some((listener) => listener !== this.#onSignal);
  }

  async #run(signal: NodeJS.Signals): Promise<void> {
    const targets = [...this.#targets];
    process.on('exit', warnOfEarlyExit);
    await Promise.allSettled(targets.map((target) => target.shutDown()));
    process.off('exit', warnOfEarlyExit);
    if (!this.#hasHandlerRun && !this.#hasHandler(signal)) {
      await Promise.allSettled(targets.map((target) => target.beforeExit()));
      // raising the signal again would not do, because the kernel ignores it for process 1 of a container
      process.exit();
    }
    // in a callback, an error of a handler is an uncaught exception, as it would be without a node
    setImmediate(() => {
      this.#beganAt = null;
      this.#stopListening();
      if (!this.#hasHandlerRun) (process as NodeJS.EventEmitter).emit(signal, signal, constants.signals[signal]);
      if (this.#targets.size > 0) this.#listen();
    });
  }
}

/** It writes to stderr itself, because `process.emitWarning` waits for a next tick, which never comes. */
function warnOfEarlyExit(): void {
  console.error(
    'halod: the process exited before `handleSignals` had shut its node down, so messages may be lost; await node.close() before process.exit()',
  );
}
