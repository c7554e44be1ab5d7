/**
 * Output of commands: short lines and aligned tables, with colours only on a terminal. With --json every line on stdout is
 * one JSON object. Control characters in text from elsewhere are escaped and never reach the terminal.
 */
import { stripVTControlCharacters as plain } from 'node:util';
import { escapeControls } from '../base/control-characters.js';
import { describeFailure, type Failure } from './failure.js';

const COLOURS = { bold: 1, dim: 2, red: 31, green: 32, yellow: 33, blue: 34, magenta: 35, cyan: 36 } as const;
type Colour = keyof typeof COLOURS;

export function colour(name: Colour, text: string, stream: NodeJS.WriteStream = process.stdout): string {
  const isOn = process.env['NO_COLOR'] === undefined && (stream.isTTY || process.env['FORCE_COLOR'] !== undefined);
  return isOn ? `\u001b[${COLOURS[name]}m${text}\u001b[0m` : text;
}

/** Colours a text for `note`, because stderr may be a terminal while stdout is not. */
export function noteColour(name: Colour, text: string): string {
  return colour(name, text, process.stderr);
}

export function printLine(text = ''): void {
  process.stdout.write(`${text}\n`);
}

export function printJson(value: unknown): void {
  process.stdout.write(`${escaped(JSON.stringify(value))}\n`);
}

/** Prints a line for people on stderr, because stdout is for the result. */
export function note(text: string): void {
  process.stderr.write(`${text}\n`);
}

export function logTime(): string {
  return new Date().toISOString();
}

/** Prints a line of a node's log as text. The time comes last, because programs recognise a line by its beginning. */
export function noteWithTime(text: string, time = logTime()): void {
  note(`${text} ${noteColour('dim', `[${time}]`)}`);
}

/** `log` is the JSON log of running nodes, where every line has an `event` and a `time`. */
export type FailureFormat = 'text' | 'json' | 'log';

export function printJsonError(error: Pick<Failure, 'code' | 'message' | 'retry'>, format: FailureFormat): void {
  if (format === 'log') printJson({ error, event: 'error', time: logTime() });
  else if (format === 'json') printJson({ error });
}

/** Prints an error and returns the exit code. Like an alarm, an error in a log also goes to stderr. */
export function reportFailure(error: unknown, format: FailureFormat): number {
  const { exitCode, code, message, retry, stack } = describeFailure(error);
  printJsonError({ code, message, retry }, format);
  if (format !== 'json')
    note(`${noteColour('red', 'error')} ${escapedLines(message)} ${noteColour('dim', `(${code})`)}`);
  if (stack && process.env['DEBUG']) note(escapedLines(stack));
  return exitCode;
}

/** Escapes control characters, so that no message can move the cursor or rename the terminal's window. */
export const escaped = escapeControls;

export function escapedLines(text: string): string {
  return text.split('\n').map(escaped).join('\n');
}

/** The title of a column. A plain string aligns its column to the left. */
export type ColumnTitle = string | { readonly rightAligned: string };

export function rightAligned(...titles: string[]): ColumnTitle[] {
  return titles.map((title) => ({ rightAligned: title }));
}

/** Returns the lines of a table. Each column is as wide as its widest cell; colour codes take no width. */
export function formatTable(titles: readonly ColumnTitle[], rows: readonly (readonly string[])[]): string[] {
  const head = titles.map((title) => (typeof title === 'string' ? title : title.rightAligned));
  const widths = head.map((title, i) => Math.max(title.length, ...rows.map((row) => plain(row[i] ?? '').length)));
  const line = (cells: readonly string[]) =>
    titles
      .map((title, i) => {
        const cell = cells[i] ?? '';
        const padding = ' '.repeat(widths[i]! - plain(cell).length);
        return typeof title === 'string' ? cell + padding : padding + cell;
      })
      .join('  ')
      .trimEnd();
  return [colour('dim', line(head)), ...rows.map(line)];
}

/** 12345 → 12,345 */
export function formatCount(n: number): string {
  return n.toLocaleString('en-US');
}

/** `1 node`, `2 nodes`. */
export function countOf(n: number, word: string): string {
  return `${formatCount(n)} ${word}${n === 1 ? '' : 's'}`;
}
