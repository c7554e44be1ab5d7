/** Checks names, texts and durations on the command line, before anything is sent. */

import { HalodError } from '../base/errors.js';
import { DAY } from '../config/kinds.js';
import { readValue } from '../config/values.js';
import { checkChannel, checkId, checkUser } from '../wire/names.js';
import { UsageError } from './failure.js';

const CHECKS = { channel: checkChannel, id: checkId, user: checkUser } as const;

/** `flag`: the option that gave the name, if any. @throws UsageError */
export function checkArgument(kind: keyof typeof CHECKS, name: string, flag?: string): void {
  checkEncoding(flag ?? `the ${kind}`, name);
  try {
    CHECKS[kind](name);
  } catch (error) {
    if (!(error instanceof HalodError)) throw error;
    throw new UsageError(flag === undefined ? error.message : `${flag}: ${error.message}`, error.code);
  }
}

/** Node.js replaces the bytes of an argument that are not UTF-8 with U+FFFD, so that different texts look the same. @throws UsageError */
export function checkEncoding(what: string, text: string): void {
  if (!text.includes('\ufffd')) return;
  throw new UsageError(`${what} contains U+FFFD, which stands for bytes that are not UTF-8; set the terminal to UTF-8`);
}

/** Reads a duration such as `90s`. The maximum is ten years. @throws OptionError */
export function readDurationMs(flag: string, text: string, minMs = 1): number {
  return readValue({ kind: { type: 'duration', minMs, maxMs: 3_650 * DAY } }, text, flag) as number;
}
