/**
 * Shuts down the nodes of this process on SIGTERM and SIGINT. Handlers that are older than the first node run after that: they
 * belong to a framework, and would exit during the handover. Later handlers run at once, because they may use a node and can wait
 * for it. The handlers decide when the process ends. Without any, it ends with the nodes.
 */
import { constants } from 'node:os';
import { canHoldListeners, holdListeners, type SignalListener } from './held-listeners.js';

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

interface Shutdown {
  readonly beganAt: number;
  /** Whether the app has no handler that could end the process. */
  endsProcess: boolean;
}

class ProcessSignals {
  readonly #targets = new Set<SignalTarget>();
  /** By signal, the function that releases its older listeners. Null while this object does not listen. */
  #releases: Map<NodeJS.Signals, () => SignalListener[]> | null = null;
  /** Null unless a shutdown is under way. */
  #shutdown: Shutdown | null = null;

  add(target: SignalTarget): () => void {
    this.#targets.add(target);
    this.#listen();
    return () => {
      this.#targets.delete(target);
      if (this.#targets.size === 0 && this.#shutdown === null) this.#stopListening();
    };
  }

  #listen(): void {
    if (this.#releases !== null) return;
    for (const signal of SIGNALS) process.prependListener(signal, this.#onSignal);
    const held = canHoldListeners() ? SIGNALS : [];
    this.#releases = new Map(held.map((signal) => [signal, holdListeners(signal, this.#onSignal)]));
  }

  /** Returns the listeners that were held, by signal. */
  #stopListening(): Map<NodeJS.Signals, SignalListener[]> {
    const held = new Map(Array.from(this.#releases ?? [], ([signal, release]) => [signal, release()]));
    for (const signal of SIGNALS) process.off(signal, this.#onSignal);
    this.#releases = null;
    return held;
  }

  readonly #onSignal = (signal: NodeJS.Signals): void => {
    const isFirst = this.#shutdown === null;
    this.#shutdown ??= { beganAt: performance.now(), endsProcess: false };
    if (signal === 'SIGINT' && performance.now() - this.#shutdown.beganAt > SAME_KEYSTROKE_MS) {
      process.off('exit', this.#warnOfEarlyExit);
      process.exit(EXIT_BY_SIGINT);
    }
    // checked for later signals too, because some frameworks exit by removing their handler and raising the signal again
    this.#shutdown.endsProcess ||= !hasAppHandler(signal);
    if (isFirst) void this.#run(signal, this.#shutdown);
  };

  async #run(signal: NodeJS.Signals, shutdown: Shutdown): Promise<void> {
    const targets = [...this.#targets];
    process.on('exit', this.#warnOfEarlyExit);
    await Promise.allSettled(targets.map((target) => target.shutDown()));
    process.off('exit', this.#warnOfEarlyExit);
    if (shutdown.endsProcess) {
      await Promise.allSettled(targets.map((target) => target.beforeExit()));
      // raising the signal again would not do, because the kernel ignores it for process 1 of a container
      process.exit();
    }
    // in a callback, an error of a handler is an uncaught exception, as it would be without a node
    setImmediate(() => {
      this.#shutdown = null;
      const held = this.#stopListening().get(signal) ?? [];
      for (const listener of held) listener.call(process, signal, constants.signals[signal]);
      if (this.#targets.size > 0) this.#listen();
    });
  }

  /** It writes to stderr itself, because `process.emitWarning` waits for a next tick, which never comes. */
  readonly #warnOfEarlyExit = (): void => {
    // a node that has closed is no longer a target
    if (this.#targets.size === 0) return;
    console.error(
      'halod: the process exited before `handleSignals` had shut its node down, so messages may be lost; await node.close() before process.exit()',
    );
  };
}

/** The listeners of the widely used package signal-exit (versions 3 and 4) do not count, because they yield to any other. */
function hasAppHandler(signal: NodeJS.Signals): boolean {
  const emitters: ({ readonly count?: number } | undefined)[] = [
    Reflect.get(process, '__signal_exit_emitter__'),
    Reflect.get(globalThis, Symbol.for('signal-exit emitter')),
  ];
  const passive = emitters.reduce((sum, emitter) => sum + (emitter?.count ?? 0), 0);
  return process.listenerCount(signal) > 1 + passive;
}
