/**
 * Checks data that is JSON text already, because it is kept and passed on to clients unchanged. A text that is not JSON would
 * break every reader of its channel, and very deep nesting would break encoders.
 */
import { HalodError } from './errors.js';
import { PUBLIC_LIMITS } from './public-limits.js';

const DEPTH_MAX = PUBLIC_LIMITS.jsonDepthMax;
const QUOTE = 0x22;
const BACKSLASH = 0x5c;
const OPEN_LIST = 0x5b;
const CLOSE_LIST = 0x5d;
const OPEN_MAP = 0x7b;
const CLOSE_MAP = 0x7d;

/** Whether the text is one JSON value on one line, as SSE needs it, and not nested deeper than clients may nest it. */
export function isDataText(text: string): boolean {
  try {
    JSON.parse(text);
  } catch {
    return false;
  }
  return !text.includes('\n') && !text.includes('\r') && !isTooDeep(text);
}

/** `text` must be valid JSON. */
export function isTooDeep(text: string): boolean {
  // each level takes two characters, and counting brackets is faster than `depthOf`
  if (text.length <= 2 * DEPTH_MAX || countOf(text, '[') + countOf(text, '{') <= DEPTH_MAX) return false;
  return depthOf(text) > DEPTH_MAX;
}

export function tooDeep(): HalodError {
  return new HalodError('bad-request', `data is nested deeper than ${DEPTH_MAX} levels`);
}

/** Stops counting above the limit. Brackets in strings count too, so the result may be too high. */
function countOf(text: string, bracket: string): number {
  let count = 0;
  let at = text.indexOf(bracket);
  while (at >= 0 && count <= DEPTH_MAX) {
    count++;
    at = text.indexOf(bracket, at + 1);
  }
  return count;
}

/** `text` must be valid JSON. */
function depthOf(text: string): number {
  let depth = 0;
  let deepest = 0;
  let isInString = false;
  for (let i = 0; i < text.length; i++) {
    const c = text.charCodeAt(i);
    if (isInString) {
      if (c === BACKSLASH) i++;
      else if (c === QUOTE) isInString = false;
    } else if (c === QUOTE) isInString = true;
    else if (c === OPEN_LIST || c === OPEN_MAP) deepest = Math.max(deepest, ++depth);
    else if (c === CLOSE_LIST || c === CLOSE_MAP) depth--;
  }
  return deepest;
}
