/** Emits warnings for operators, and suppresses repetitions. */
import type { EventEmitter } from 'node:events';
import { escapeControls } from '../../base/control-characters.js';
import { OPTIONS } from '../../config/options.js';
import type { NodeEvents } from './events.js';

const SUPPRESS_REPEATS_MS = 30_000;
const REMEMBERED_WARNINGS_MAX = 100;
const FLAG = /(?<![\w-])--[a-z][a-z-]*[a-z]/g;

export class Warnings {
  readonly #events: EventEmitter<NodeEvents>;
  readonly #now: () => number;
  readonly #log: (text: string) => void;
  readonly #isForApp: boolean;
  readonly #emittedAt = new Map<string, number>();

  /** `isForApp`: warnings name options as an app writes them, instead of flags. */
  constructor(events: EventEmitter<NodeEvents>, now: () => number, log: (text: string) => void, isForApp: boolean) {
    this.#events = events;
    this.#now = now;
    this.#log = log;
    this.#isForApp = isForApp;
  }

  /** Falls back to `process.emitWarning` if there is no listener. `key` identifies repetitions. */
  warn(text: string, key = text): void {
    const now = this.#now();
    const emittedAt = this.#emittedAt.get(key);
    if (emittedAt !== undefined && now - emittedAt < SUPPRESS_REPEATS_MS) return;
    if (this.#emittedAt.size > REMEMBERED_WARNINGS_MAX) this.#emittedAt.clear();
    this.#emittedAt.set(key, now);
    this.#log(text);
    // a warning may quote a name that a user has chosen
    const shown = escapeControls(this.#isForApp ? withOptionNames(text) : text);
    // listeners may call the core, but not from within its callbacks
    queueMicrotask(() => {
      if (!this.#events.emit('warning', shown, false)) process.emitWarning(shown, 'HalodWarning');
    });
  }

  /** Unlike `warn`, does not suppress repetitions, and writes to stderr if there is no listener. */
  alarm(text: string, nodeId: string): void {
    const shown = this.#isForApp ? withOptionNames(text) : text;
    setImmediate(() => {
      // unlike a write to the stream, the console does not end the app if the reader of stderr has gone
      if (!this.#events.emit('warning', shown, true)) console.error('%s', `halod ${nodeId} ${shown}`);
    });
  }
}

/** Replaces the flags in a message with the options of `createNode`: `--trust-proxy` becomes `trustProxy`. */
export function withOptionNames(text: string): string {
  // a quoted error may already give the option's name after the flag, which would then appear twice
  return text.replace(/ \(in createNode: [\w, ]+\)/g, '').replace(FLAG, (flag) => {
    const key = optionOf(flag);
    return key === undefined ? flag : `\`${key}\``;
  });
}

/** A suffix that names the options for the flags in an error. The text itself must stay, as apps may rely on it. */
export function optionNamesFor(text: string): string {
  const keys = new Set(text.match(FLAG)?.flatMap((flag) => optionOf(flag) ?? []));
  return keys.size === 0 ? '' : ` (in createNode: ${[...keys].join(', ')})`;
}

function optionOf(flag: string): string | undefined {
  return OPTIONS.find(({ name }) => `--${name}` === flag)?.key;
}
