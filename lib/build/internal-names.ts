/**
 * The names of properties that only the client's own code uses. A minifier cannot know them, and shortening them saves a page
 * 1 kB after gzip. Only names with a capital letter qualify, so the fields of HTTP answers never do.
 */
import { readdirSync, readFileSync } from 'node:fs';
import { join } from 'node:path';

/** What applications, nodes or the platform see is declared in these files. No word in them is shortened. */
const BORDERS = [
  ...['client', 'errors', 'message-kind', 'queries'].map((name) => `lib/wire/${name}.ts`),
  ...['core/ports', 'options'].map((name) => `lib/client/${name}.ts`),
  ...filesIn('node_modules/typescript/lib').filter((file) => /lib\.(?:es|dom)/.test(file)),
];
/** Applications call the members of these classes. */
const PUBLIC_CLASSES = ['client', 'emitter', 'publisher', 'subscription'].map((name) => `lib/client/${name}.ts`);
/** The declaration of a member of a class, an interface or a constant. */
const MEMBER = /(?<=^ {2}(?:(?:abstract|async|get|override|protected|readonly) )*)\w+(?=\??(?:[(:<]| =))/gm;

export function internalNames(): RegExp {
  const reserved = new Set([...matches(BORDERS, /\w+/g), ...matches(PUBLIC_CLASSES, MEMBER)]);
  const members = matches([...filesIn('lib/client'), 'lib/wire/backlog.ts', 'lib/wire/public-limits.ts'], MEMBER);
  return new RegExp(`^(?:${members.filter((name) => /[A-Z]/.test(name) && !reserved.has(name)).join('|')})$`);
}

function filesIn(folder: string): string[] {
  const names = readdirSync(folder, { recursive: true, encoding: 'utf8' });
  return names.filter((name) => name.endsWith('.ts')).map((name) => join(folder, name));
}

function matches(files: readonly string[], pattern: RegExp): string[] {
  return files.flatMap((file) => readFileSync(file, 'utf8').match(pattern) ?? []);
}
