/** Appends the events of this process to its history file, each with its time on the clock that all processes share. */
import { closeSync, openSync, writeSync } from 'node:fs';
import { formatEvent, type HistoryBody, type HistoryEvent } from '../../../test/sim/checkers/history.js';
import { nowMicros } from '../../harness/clock.js';

const BUFFERED_CHARACTERS_MAX = 64 * 1024;

export function monotonicMs(): number {
  return Math.round(nowMicros()) / 1e3;
}

export class HistoryFile {
  #file: number;
  #text = '';
  #isClosed = false;

  constructor(path: string) {
    this.#file = openSync(path, 'a');
  }

  /** Ignores events after `close`, because clients still report them until their process ends. */
  record(body: HistoryBody): void {
    if (this.#isClosed) return;
    this.#text += formatEvent({ t: monotonicMs(), ...body } as HistoryEvent);
    if (this.#text.length >= BUFFERED_CHARACTERS_MAX) this.flush();
  }

  flush(): void {
    if (this.#text === '') return;
    writeSync(this.#file, this.#text);
    this.#text = '';
  }

  close(): void {
    this.flush();
    this.#isClosed = true;
    closeSync(this.#file);
  }
}
