/** Makes users' text safe to show: a control character could move a terminal's cursor, begin a line, or reverse what follows. */

/**
 * Matches ASCII and Latin-1 control characters, bidirectional controls and line separators. It avoids `\p{…}`, which
 * some clients' JavaScript engines lack.
 */
const CONTROLS = /[^ -~\u00a0-\uffff]|[\u061c\u200e\u200f\u2028-\u202e\u2066-\u2069]/g;

export function escapeControls(text: string): string {
  return text.replace(CONTROLS, (char) => `\\u${char.charCodeAt(0).toString(16).padStart(4, '0')}`);
}
