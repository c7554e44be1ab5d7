/**
 * Shuts down the nodes of this process on SIGTERM and SIGINT. The app's own handlers run as usual, and decide when the
 * process ends, except that `process.exit` is postponed until the nodes have stopped. Without any, the process ends then.
 */
import { syncBuiltinESMExports } from 'node:module';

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
  /** The real `process.exit`. */
  readonly exit: typeof process.exit;
  /** The app has sent SIGINT to its own process, as NestJS does after its clean-up. That is not a second Ctrl-C. */
  expectsOwnSignal: boolean;
  /** Set once it is known that the process is to end. The first failure code that the app gives is kept. */
  ending: { readonly code?: Parameters<typeof process.exit>[0] } | null;
}

class ProcessSignals {
  readonly #targets = new Set<SignalTarget>();
  #shutdown: Shutdown | null = null;

  add(target: SignalTarget): () => void {
    // this listener comes first, because one of the app may call `process.exit` at once
    if (this.#isIdle) for (const signal of SIGNALS) process.prependListener(signal, this.#onSignal);
    this.#targets.add(target);
    return () => {
      this.#targets.delete(target);
      this.#stopListeningIfIdle();
    };
  }

  get #isIdle(): boolean {
    return this.#targets.size === 0 && this.#shutdown === null;
  }

  #stopListeningIfIdle(): void {
    if (this.#isIdle) for (const signal of SIGNALS) process.off(signal, this.#onSignal);
  }

  readonly #onSignal = (signal: NodeJS.Signals): void => {
    const isFirst = this.#shutdown === null;
    this.#shutdown ??= { beganAt: performance.now(), exit: process.exit, expectsOwnSignal: false, ending: null };
    const shutdown = this.#shutdown;
    const isKeystroke = signal === 'SIGINT' && !shutdown.expectsOwnSignal;
    shutdown.expectsOwnSignal = false;
    if (isKeystroke && performance.now() - shutdown.beganAt > SAME_KEYSTROKE_MS) shutdown.exit(EXIT_BY_SIGINT);
    // checked for later signals too, because some frameworks exit by removing their handler and raising the signal again
    if (!hasAppHandler(signal)) shutdown.ending ??= {};
    if (isFirst) void this.#run(shutdown);
  };

  async #run(shutdown: Shutdown): Promise<void> {
    const postponeExit = (code?: number): void => {
      // a library may have kept this function
      if (this.#shutdown !== shutdown) shutdown.exit(code);
      if (!shutdown.ending?.code) shutdown.ending = { code };
    };
    const { kill } = process;
    const noteOwnSignal: typeof kill = (pid, signal) => {
      shutdown.expectsOwnSignal ||= pid === process.pid && signal === 'SIGINT';
      return kill.call(process, pid, signal);
    };
    replaceInProcess({ exit: postponeExit as typeof process.exit, kill: noteOwnSignal });
    const targets = [...this.#targets];
    await Promise.allSettled(targets.map((target) => target.shutDown()));
    if (shutdown.ending !== null) await Promise.allSettled(targets.map((target) => target.beforeExit()));
    replaceInProcess({ exit: shutdown.exit, kill });
    this.#shutdown = null;
    this.#stopListeningIfIdle();
    // raising the signal again would not do, because the kernel ignores it for process 1 of a container
    if (shutdown.ending !== null) process.exit(shutdown.ending.code ?? process.exitCode);
  }
}

function replaceInProcess(functions: Pick<typeof process, 'exit' | 'kill'>): void {
  Object.assign(process, functions);
  syncBuiltinESMExports();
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
