/** Reads what people type into flags, variables and files of secrets. Errors never quote it, because it may be a secret. */
import { checkIsSecret } from './not-secret.js';
import { OptionError } from './options.js';
import { readTextFile } from './text.js';

/** Syntax that a shell would remove or expand, but that Docker's env files, systemd and Kubernetes pass on unchanged. */
const MISTAKES: readonly (readonly [RegExp, string])[] = [
  [/^["'“”‘„].*["'“”’]$/s, 'is in quotes, which would become part of it; remove them'],
  [/\s#(?:\s|$)/, 'is followed by a comment, which would become part of it; put that on a line of its own'],
  [/\$[({][A-Z_][A-Z\d_]*[)}]/, 'names a variable that nothing has replaced'],
  [/^~[/\\]/, 'begins with ~, which only a shell replaces; write the whole path'],
  [/\ufffd/, 'is not UTF-8'],
];

/** Returns the text without whitespace at its ends. `label` names the option in errors. @throws OptionError */
export function readTyped(text: string, label: string): string {
  const trimmed = text.trim();
  const mistake = MISTAKES.find(([pattern]) => pattern.test(trimmed));
  if (mistake !== undefined) throw new OptionError(label, `${label}: the value ${mistake[1]}`);
  return trimmed;
}

/** `//` and `;` begin a comment only if a space follows, because a random secret may begin with them. */
const COMMENT = /^(?:#|(?:\/\/|;)\s)/;
const ASSIGNMENT = /^(?:export\s+\w+|[A-Z\d_]*(?:KEY|SECRET|TOKEN)[A-Z\d_]*)\s*=\s*[^=\s]/;

/** The file has one secret per line, and may have empty lines and comments. Returns at least one. @throws OptionError */
export async function readSecretsFile(path: string, label: string): Promise<string[]> {
  const fail = (why: string): never => {
    throw new OptionError(label, `${label}: ${why}`);
  };
  const text = await readTextFile(path).catch((error: Error) => fail(error.message));
  const secrets: string[] = [];
  const lines = text.split('\n').map((line) => line.trim());
  for (const [i, line] of lines.entries()) {
    if (line === '' || COMMENT.test(line)) continue;
    const where = `${path}, line ${i + 1}`;
    checkIsSecret(line, `${label}: ${where}`);
    if (ASSIGNMENT.test(line)) fail(`${where}: write the secret alone, without NAME=`);
    if (/[\p{Cc}\u200b-\u200f\u2060\ufeff]/u.test(line)) fail(`${where}: it contains an invisible character`);
    secrets.push(readTyped(line, `${label}: ${where}`));
  }
  if (secrets.length > 0) return secrets;
  return fail(text.trim() === '' ? `${path} is empty` : `${path} has only comments; a secret must not begin with #`);
}
