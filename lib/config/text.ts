/** Reads text and JSON that users have saved. Errors never quote the text, because it may hold a secret. */
import { readFile, stat } from 'node:fs/promises';
import { getBOMEncoding } from '@exodus/bytes/encoding-lite.js';
import { MiB } from './kinds.js';

/** A node reads its files again later, but a pipe such as `<(…)` gives its content only once. */
const pipeContents = new Map<string, Buffer>();

const FILE_BYTES_MAX = 16 * MiB;
const JSON_RULES =
  'JSON needs plain "double quotes" and spaces, and has no comments, trailing commas or single backslashes';

/** The text has `\n` as its line ending. @throws Error that names the file and the cause */
export async function readTextFile(path: string): Promise<string> {
  try {
    const file = await stat(path);
    if (file.size > FILE_BYTES_MAX) throw new Error(`it is larger than ${FILE_BYTES_MAX / MiB} MiB`);
    const isPipe = file.isFIFO();
    const bytes = pipeContents.get(path) ?? (await readFile(path));
    if (isPipe && bytes.length === 0) throw new Error('it is a pipe that is empty, or that another process has read');
    if (isPipe) pipeContents.set(path, bytes);
    // files that were joined with `cat` have a byte order mark at the start of each
    return decodeText(bytes)
      .replace(/\r\n?/g, '\n')
      .replace(/^\ufeff+/gm, '');
  } catch (error) {
    const { message, code } = error as NodeJS.ErrnoException;
    const namesFile = message.includes(`'${path}'`);
    if (namesFile) throw error;
    throw new Error(`${path}: ${code === 'EISDIR' ? 'it is a directory' : message}`, { cause: error });
  }
}

/** For the text that begins with these bytes: UTF-8, unless a byte order mark says UTF-16. */
export function decoderFor(start: Uint8Array): TextDecoder {
  return new TextDecoder(getBOMEncoding(start) ?? 'utf-8', { fatal: true });
}

/** For a chunk of a longer text, pass its `decoder` and the number of lines before it. @throws Error that names the line */
export function decodeText(
  bytes: Uint8Array,
  { decoder = decoderFor(bytes), stream = false, linesBefore = 0 } = {},
): string {
  try {
    const text = decoder.decode(bytes, { stream });
    if (!text.includes('\0')) return text;
  } catch {
    // the decoder does not say where it has failed
  }
  // a chunk may begin within a character
  const [valid = ''] = new TextDecoder(decoder.encoding)
    .decode(bytes)
    .replace(/^\ufffd+/, '')
    .split(/[\0\ufffd]/, 1);
  const line = linesBefore + valid.split('\n').length;
  throw new Error(`line ${line} is not text in UTF-8, or in UTF-16 with a byte order mark; save it as UTF-8`);
}

/** Like JSON.parse, whose errors may quote the text. @throws Error */
export function parseJsonText(text: string): unknown {
  try {
    return JSON.parse(text);
  } catch (error) {
    if (text.trim() === '') throw new Error('it is empty');
    const position = / at position (\d+)/.exec((error as Error).message)?.[1];
    const where = position === undefined ? '' : ` at line ${text.slice(0, Number(position)).split('\n').length}`;
    throw new Error(`it is not valid JSON${where}; ${JSON_RULES}`);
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
