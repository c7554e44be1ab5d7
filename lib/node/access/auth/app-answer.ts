/**
 * Reads the body of an app's 2xx response. The status alone does not prove that the app agrees: a PHP error page, a
 * proxy's login page and truncated JSON all come with 200 too.
 */

import { meantName } from '../../../base/misspelling.js';
import type { Fields } from '../../../wire/json.js';

/** A short plain text, such as the `OK` that frameworks send by default. */
const FEW_WORDS = /^[\p{L}\p{N} .,!]{0,40}$/u;
const QUOTED_MAX = 60;

/**
 * `known`: the fields that the caller reads; the others are ignored.
 * @throws Error that says what is wrong with the answer
 */
export function readAnswer(
  { headers }: Response,
  body: string,
  known: readonly string[],
  parse: (json: string) => unknown = JSON.parse,
): Fields {
  const text = body.trim();
  let value: unknown = text;
  try {
    if (text !== '') value = parse(text);
  } catch {
    if (/json/i.test(headers.get('content-type') ?? '') || !FEW_WORDS.test(text)) throw unreadable('valid JSON', text);
  }
  if (isPlainApproval(value)) return {};
  if (typeof value !== 'object' || Array.isArray(value)) throw unreadable('a JSON object', text);
  const fields = value as Fields;
  // catches misspelt fields; for example, Go and C# write `Data` by default. `date` is not a typo for `data`.
  for (const name of Object.keys(fields)) {
    const meant = name === 'date' ? undefined : meantName(name, known);
    if (meant !== undefined && !(meant in fields))
      throw new Error(`its answer has the field ${JSON.stringify(name)}; did you mean ${meant}?`);
  }
  return fields;
}

/** FastAPI writes `null` for a handler that returns nothing, and PHP writes `[]` for an empty object. */
function isPlainApproval(value: unknown): boolean {
  if (typeof value === 'string') return FEW_WORDS.test(value) && !/\b(?:false|no|not|error|exception)\b/i.test(value);
  if (typeof value === 'number') return value > 0;
  return value === null || value === true || (Array.isArray(value) && value.length === 0);
}

function unreadable(expected: string, text: string): Error {
  return new Error(`its answer is not ${expected}, but begins with ${JSON.stringify(text.slice(0, QUOTED_MAX))}`);
}
