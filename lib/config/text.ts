/**
 * Decodes text as editors and shells save it: UTF-8 or UTF-16, with or without a byte order mark, with any line ending. Other
 * encodings cannot be told apart, so they are refused. Errors name the line but never quote it, because it may hold a secret.
 */
import { readFileOrPipe } from './file-or-pipe.js';

const LINE_FEED = 0x0a;
const LINE_END = /\r\n|\r|\n/;
const BYTE_ORDER_MARKS = /^\ufeff+/;

/** The text has `\n` as its line ending. @throws Error that names the file and the cause */
export async function readTextFile(path: string): Promise<string> {
  try {
    return decodeText(await readFileOrPipe(path));
  } catch (error) {
    const { message, code } = error as NodeJS.ErrnoException;
    const namesFile = message.includes(`'${path}'`);
    if (namesFile) throw error;
    throw new Error(`${path}: ${code === 'EISDIR' ? 'it is a directory' : message}`, { cause: error });
  }
}

/** The text has `\n` as its line ending. @throws Error that names the cause */
export function decodeText(bytes: Uint8Array): string {
  const decoder = new LineDecoder();
  return [...decoder.push(bytes), decoder.end()].join('\n');
}

/** Leaves line endings as they are, and so is fast enough for the body of a request. @throws if the bytes are not valid */
export function decodeWhole(bytes: Uint8Array): string {
  return new TextDecoder(encodingOf(bytes), { fatal: true }).decode(bytes);
}

/** Turns chunks of bytes into lines, without their endings. Its methods throw an Error that names the cause. */
export class LineDecoder {
  #decoder: TextDecoder | null = null;
  /** Buffers a first chunk of one byte, because detecting the encoding takes two. */
  #head: Uint8Array = new Uint8Array(0);
  #unfinishedLine = '';
  #lineNumber = 1;
  #endedWithCarriageReturn = false;

  /** Yields the lines that this chunk completes. At an invalid line it throws, after yielding the earlier ones. */
  *push(chunk: Uint8Array): Generator<string> {
    const bytes = this.#head.length === 0 ? chunk : Buffer.concat([this.#head, chunk]);
    const isTooShort = this.#decoder === null && bytes.length < 2;
    this.#head = isTooShort ? bytes : new Uint8Array(0);
    if (isTooShort) return;
    this.#decoder ??= new TextDecoder(encodingOf(bytes), { fatal: true });
    // decode line by line, so that an error can name its line
    for (let from = 0; from < bytes.length; ) {
      const lineFeedAt = bytes.indexOf(LINE_FEED, from);
      const to = lineFeedAt === -1 ? bytes.length : lineFeedAt + 1;
      yield* this.#split(this.#decode(bytes.subarray(from, to), { stream: true }));
      from = to;
    }
  }

  /** Returns what follows the last line ending. */
  end(): string {
    this.#decoder ??= new TextDecoder('utf-8', { fatal: true });
    const rest = this.#decode(this.#head, { stream: false }).replace(LINE_END, '');
    return (this.#unfinishedLine + rest).replace(BYTE_ORDER_MARKS, '');
  }

  *#split(text: string): Generator<string> {
    if (text === '') return;
    const parts = (this.#endedWithCarriageReturn && text.startsWith('\n') ? text.slice(1) : text).split(LINE_END);
    this.#endedWithCarriageReturn = text.endsWith('\r');
    parts[0] = this.#unfinishedLine + parts[0];
    this.#unfinishedLine = parts.pop()!;
    for (const line of parts) {
      this.#lineNumber++;
      // files that were joined with `cat` have a mark at the start of each
      yield line.replace(BYTE_ORDER_MARKS, '');
    }
  }

  #decode(bytes: Uint8Array, options: { stream: boolean }): string {
    try {
      return this.#decoder!.decode(bytes, options);
    } catch {
      const expected = this.#decoder!.encoding.toUpperCase();
      throw new Error(`line ${this.#lineNumber} is not ${expected}, but perhaps Latin-1 or binary; save it as UTF-8`);
    }
  }
}

/** Without a byte order mark, UTF-16 is recognized by the zero byte of an ASCII character. */
function encodingOf([a, b, c, d]: Uint8Array): string {
  const isUtf32 = (a === 0 && b === 0) || (c === 0 && d === 0);
  if (isUtf32) throw new Error('it is UTF-32 or binary; save it as UTF-8');
  if ((a === 0xff && b === 0xfe) || b === 0) return 'utf-16le';
  return (a === 0xfe && b === 0xff) || a === 0 ? 'utf-16be' : 'utf-8';
}

/** Matches common mistakes, such as comments and trailing commas. It also matches strings and numbers, to skip them. */
const STRING_OR_MISTAKE =
  /"(?:[^"\\\n]|\\.)*"|\d[\d.eE+-]*|\/[/*]|#|,\s*[}\]]|['‘’“”„]|[^\S \t\n]|`|\b[A-Za-z_][\w-]*/g;
const BAD_ESCAPE = /^(?:[^\\]|\\["\\/bfnrt]|\\u[\da-fA-F]{4})*\\(?!["\\/bfnrt]|u[\da-fA-F]{4})/;

/** Like JSON.parse, but errors never quote the text. @throws Error that names the line and the cause */
export function parseJsonText(text: string): unknown {
  try {
    return JSON.parse(text);
  } catch (error) {
    if (text.trim() === '') throw new Error('it is empty');
    const errorAt = Number(/ at position (\d+)/.exec((error as Error).message)?.[1] ?? text.length);
    const lineOf = (at: number): number => text.slice(0, at).split('\n').length;
    for (const { 0: found, index } of text.matchAll(STRING_OR_MISTAKE)) {
      const mistake = index > errorAt ? undefined : mistakeIn(found);
      if (mistake !== undefined) throw new Error(`it is not valid JSON: line ${lineOf(index)} has ${mistake}`);
    }
    const where = errorAt < text.length ? `at line ${lineOf(errorAt)}` : 'somewhere';
    throw new Error(`it is not valid JSON: a value, comma, quote or bracket is missing or misplaced ${where}`);
  }
}

/** The keys that stand twice in one object of valid JSON, in quotes. `JSON.parse` silently keeps only the last value. */
export function repeatedKeys(json: string): string[] {
  const openObjects: Set<string>[] = [];
  const repeated: string[] = [];
  for (const [token, text = '', colon] of json.matchAll(/("(?:[^"\\]|\\.)*")(\s*:)?|[{}]/g)) {
    if (token === '{') openObjects.push(new Set());
    else if (token === '}') openObjects.pop();
    else if (colon !== undefined && openObjects.at(-1)!.has(text)) repeated.push(text);
    else if (colon !== undefined) openObjects.at(-1)!.add(text);
  }
  return repeated;
}

function mistakeIn(found: string): string | undefined {
  if (found.startsWith('"')) return BAD_ESCAPE.test(found) ? 'a single backslash; write \\\\ or /' : undefined;
  if (/^[/#]/.test(found)) return 'a comment';
  if (found.startsWith(',')) return 'a comma after the last item';
  if (/^(?:\d|true$|false$|null$)/.test(found)) return undefined;
  if (/^\s/.test(found)) return 'a special space, such as a non-breaking one';
  return /^\w/.test(found) ? 'a word without quotes' : 'other quotes than "';
}
