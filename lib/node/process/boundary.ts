/**
 * The boundary between a node and the outside. Invariant: input can at worst close the connection that it came on. Every
 * entry point (requests, upgrades, frames, streams, polls, frames of other nodes) catches all errors that its input causes,
 * and closes the connection with the error that `handleError` returns. The node only stops if it breaks an invariant of its
 * own state, or if it cannot write history, and no input may be able to break an invariant.
 */

import { plainError } from '../../base/error-meanings.js';
import { HalodError } from '../../base/errors.js';
import { textOfThrown } from '../../base/thrown.js';
import { InvariantBroken, JournalError } from '../../core/runtime/errors.js';
import type { Log } from './log.js';
import type { Stats } from './stats.js';

export class Boundary {
  readonly #stats: Stats;
  readonly #log: Log;
  readonly #stop: (error: Error) => void;

  constructor(stats: Stats, log: Log, stop: (error: Error) => void) {
    this.#stats = stats;
    this.#log = log;
    this.#stop = stop;
  }

  /**
   * Returns the error to send to the client. Counts an unexpected error, and logs it in one line with its stack. Stops the node
   * if an invariant is broken or history cannot be written.
   */
  handleError(error: unknown): HalodError {
    if (error instanceof HalodError) return error;
    if (error instanceof InvariantBroken || error instanceof JournalError) this.#stop(error);
    else {
      this.#stats.internalErrors++;
      this.#log('error', describeError(error));
    }
    return plainError('internal');
  }

  /** Wraps a callback whose errors no caller would catch. If it throws, `refuse` gets the error to send to the client. */
  guard<A extends unknown[]>(act: (...args: A) => void, refuse: (refusal: HalodError) => void): (...args: A) => void {
    return (...args) => {
      try {
        act(...args);
      } catch (error) {
        refuse(this.handleError(error));
      }
    };
  }
}

/** Describes an error in one line, with its stack. A JournalError needs none: its message says what to do. */
export function describeError(error: unknown): string {
  if (!(error instanceof Error)) return textOfThrown(error);
  if (error instanceof JournalError) return error.message;
  const lines = (error.stack ?? error.message).split('\n');
  return lines.map((line) => line.trim()).join(' ');
}
