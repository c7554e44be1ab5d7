/**
 * Shuts down the nodes of this process on SIGTERM and SIGINT. The app's own handlers wait until an exit would lose nothing, because
 * many of them exit or close the server. They run just before the nodes stop, so they can still publish, and they decide when the
 * process ends. Without any, it ends with the nodes.
 */
import { setTimeout as pause } from 'node:timers/promises';
import { canHoldListeners, HeldListeners } from './held-listeners.js';

const SIGNALS = ['SIGINT', 'SIGTERM'] as const;
/** One Ctrl-C can arrive twice: from the terminal, and from a parent such as `npm run`, which forwards it. */
const SAME_KEYSTROKE_MS = 250;
const EXIT_BY_SIGINT = 130;
/** The time for the calls that a handler makes as soon as it runs, or those of the server's last requests. */
const LAST_CALLS_MS = 500;
/** The symbol is global, because a bundler may load this module twice, and each copy would take the other for the app. */
const SHARED = Symbol.for('halod.signals');

export interface SignalTarget {
  /** `beforeStop` is called when an exit would lose nothing, and the node stops after it. */
  shutDown(beforeStop: () => Promise<void>, areHandlersWaiting: boolean): Promise<void>;
  /** Closes the app's server, and waits for its requests. It is not called if the app's own handler is left to do that. */
  closeServer(): Promise<void>;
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
  /** Null while this object does not listen, and empty if the runtime cannot hold listeners. */
  #held: Map<NodeJS.Signals, HeldListeners> | null = null;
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
    if (this.#held !== null) return;
    for (const signal of SIGNALS) process.prependListener(signal, this.#onSignal);
    const signals = canHoldListeners() ? SIGNALS : [];
    this.#held = new Map(signals.map((signal) => [signal, new HeldListeners(signal, this.#onSignal)]));
  }

  #release(): void {
    for (const listeners of this.#held?.values() ?? []) listeners.release();
  }

  #stopListening(): void {
    this.#release();
    for (const signal of SIGNALS) process.off(signal, this.#onSignal);
    this.#held = null;
  }

  readonly #onSignal = (signal: NodeJS.Signals): void => {
    const isFirst = this.#shutdown === null;
    this.#shutdown ??= { beganAt: performance.now(), endsProcess: false };
    if (signal === 'SIGINT' && performance.now() - this.#shutdown.beganAt > SAME_KEYSTROKE_MS) {
      process.off('exit', this.#warnOfEarlyExit);
      process.exit(EXIT_BY_SIGINT);
    }
    // With zone.js, `listeners` has only those that were added after it was loaded, and `rawListeners` has wrappers of those.
    const raw = process.rawListeners(signal);
    const all = raw.includes(this.#onSignal) ? raw : process.listeners(signal);
    const others = all.filter((listener) => listener !== this.#onSignal);
    // checked for later signals too, because some frameworks exit by removing their handler and raising the signal again
    this.#shutdown.endsProcess ||= others.length <= countPassiveListeners();
    if (isFirst) void this.#run(signal, this.#shutdown);
  };

  async #run(signal: NodeJS.Signals, shutdown: Shutdown): Promise<void> {
    const targets = [...this.#targets];
    const handlers = shutdown.endsProcess ? undefined : this.#held?.get(signal);
    const closeServers = (): Promise<unknown> => Promise.allSettled(targets.map((target) => target.closeServer()));
    const arrive = onceAllArrive(targets, async () => {
      if (handlers !== undefined) await this.#runHandlers(handlers);
      else if (shutdown.endsProcess) await Promise.race([closeServers(), pause(LAST_CALLS_MS)]);
    });
    process.on('exit', this.#warnOfEarlyExit);
    await Promise.allSettled(
      // a node that is still starting, or that fails, stops without a handover
      targets.map((target) =>
        target.shutDown(() => arrive(target), handlers !== undefined).finally(() => arrive(target)),
      ),
    );
    process.off('exit', this.#warnOfEarlyExit);
    if (shutdown.endsProcess) await closeServers();
    // raising the signal again would not do, because the kernel ignores it for process 1 of a container
    if (shutdown.endsProcess) process.exit();
    this.#shutdown = null;
    this.#stopListening();
    if (this.#targets.size > 0) this.#listen();
  }

  #runHandlers(handlers: HeldListeners): Promise<void> {
    // in a callback, an error of a handler is an uncaught exception, as it would be without a node
    setImmediate(() => {
      process.off('exit', this.#warnOfEarlyExit);
      this.#release();
      handlers.run();
    });
    return pause(LAST_CALLS_MS);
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

/** Returns a function for each party to call. It resolves when all have called it, and `action` has then run. */
function onceAllArrive<T>(parties: readonly T[], action: () => Promise<void>): (party: T) => Promise<void> {
  const missing = new Set(parties);
  let onAllArrived: () => void;
  const done = new Promise<void>((resolve) => (onAllArrived = resolve)).then(action);
  return (party) => {
    missing.delete(party);
    if (missing.size === 0) onAllArrived();
    return done;
  };
}

/** The listeners of the widely used package signal-exit (versions 3 and 4) end no process, because they yield to any other. */
function countPassiveListeners(): number {
  const emitters: ({ readonly count?: number } | undefined)[] = [
    Reflect.get(process, '__signal_exit_emitter__'),
    Reflect.get(globalThis, Symbol.for('signal-exit emitter')),
  ];
  return emitters.reduce((sum, emitter) => sum + (emitter?.count ?? 0), 0);
}
