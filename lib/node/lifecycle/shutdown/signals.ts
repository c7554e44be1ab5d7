/**
 * Tells the nodes of this process about SIGTERM and SIGINT. Other listeners are only counted, and run when the signal arrives,
 * as they would without a node. If there are any, they decide when the process ends. Otherwise it ends with the nodes.
 */
const SIGNALS = ['SIGINT', 'SIGTERM'] as const;
/** One Ctrl-C can arrive twice: from the terminal, and from a parent such as `npm run`, which forwards it. */
const SAME_KEYSTROKE_MS = 250;
const EXIT_BY_SIGINT = 130;
const EARLY_EXIT =
  'halod: the process exits during the handover, so the other nodes see a crash; in your signal handler, exit in the callback of server.close, or await node.close() first';
/** The symbol is global, because a bundler may load this module twice, and each copy would take the other for the app. */
const SHARED = Symbol.for('halod.signalTargets');

export interface SignalTarget {
  /** Resolves when an exit would lose nothing. The node still serves the app's calls. */
  handOver(): Promise<void>;
  /** Whether other nodes would take an exit for a crash. */
  isHandingOver(): boolean;
  /** Closes the app's server, and waits for its last requests. */
  closeServer(): Promise<void>;
  closeNode(): Promise<void>;
}

/** Returns a function that ends the watch. */
export function watchSignals(target: SignalTarget): () => void {
  const marked = process as { [SHARED]?: ProcessSignals };
  marked[SHARED] ??= new ProcessSignals();
  return marked[SHARED].add(target);
}

/** All nodes share one listener for each signal, so that none ends the process before the others have finished. */
class ProcessSignals {
  /** Each with its handover, once that has begun. */
  readonly #targets = new Map<SignalTarget, Promise<void> | null>();
  #isListening = false;
  #firstSignalAt: number | null = null;
  #endsProcess = false;

  add(target: SignalTarget): () => void {
    // it comes first, so that it still counts the listeners that were added with `once`
    if (!this.#isListening) for (const signal of SIGNALS) process.prependListener(signal, this.#onSignal);
    this.#isListening = true;
    this.#targets.set(target, null);
    return () => this.#remove(target);
  }

  #remove(target: SignalTarget): void {
    this.#targets.delete(target);
    if (this.#targets.size > 0 || this.#endsProcess) return;
    for (const signal of SIGNALS) process.off(signal, this.#onSignal);
    process.off('beforeExit', this.#onBeforeExit).off('exit', this.#onExit);
    this.#isListening = false;
    this.#firstSignalAt = null;
  }

  readonly #onSignal = (signal: NodeJS.Signals): void => {
    if (this.#firstSignalAt === null) process.once('beforeExit', this.#onBeforeExit).once('exit', this.#onExit);
    this.#firstSignalAt ??= performance.now();
    // Later signals are checked too, because some frameworks exit by removing their handler and raising the signal again.
    // The count leaves out the listener that tsx hides, and includes those that zone.js wraps.
    const isHandledByApp = process.listenerCount(signal) > 1 + countPassiveListeners();
    const isSecondKeystroke = signal === 'SIGINT' && performance.now() - this.#firstSignalAt > SAME_KEYSTROKE_MS;
    if (isSecondKeystroke && !isHandledByApp) process.exit(EXIT_BY_SIGINT);
    for (const [target, handover] of this.#targets) if (handover === null) this.#targets.set(target, target.handOver());
    if (!isHandledByApp && !this.#endsProcess) void this.#endProcess();
  };

  /** The app has done its last work. */
  readonly #onBeforeExit = (): void => {
    for (const target of this.#targets.keys()) void target.closeNode();
  };

  /** It writes to the console, because an exiting process no longer delivers warnings. */
  readonly #onExit = (): void => {
    if (!this.#endsProcess && this.#targets.keys().some((target) => target.isHandingOver())) console.error(EARLY_EXIT);
  };

  async #endProcess(): Promise<void> {
    this.#endsProcess = true;
    const targets = [...this.#targets.keys()];
    await Promise.allSettled(this.#targets.values());
    await Promise.allSettled(targets.map((target) => target.closeServer()));
    await Promise.allSettled(targets.map((target) => target.closeNode()));
    // raising the signal again would not do, because the kernel ignores it for process 1 of a container
    process.exit();
  }
}

/** The listeners of the widely used package signal-exit (versions 3 and 4) end no process, because they yield to any other. */
function countPassiveListeners(): number {
  const emitters: ({ readonly count?: number } | undefined)[] = [
    Reflect.get(process, '__signal_exit_emitter__'),
    Reflect.get(globalThis, Symbol.for('signal-exit emitter')),
  ];
  return emitters.reduce((sum, emitter) => sum + (emitter?.count ?? 0), 0);
}
