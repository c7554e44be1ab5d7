/**
 * The names of properties that only the client's own code uses. A minifier cannot know them, and shortening them saves a page
 * 1 kB after gzip. Only names with a capital letter qualify by themselves, so the fields of HTTP answers and of exported
 * states never do.
 */
import { readdirSync, readFileSync } from 'node:fs';
import { join } from 'node:path';

/** What applications or nodes see is declared in these files. No word of their code is shortened. */
const BORDERS = [
  ...['wire/messages', 'base/errors', 'wire/message-kind', 'wire/queries'].map((name) => `lib/${name}.ts`),
  'lib/client/options.ts',
];
/** Applications call the members of these classes. */
const PUBLIC_CLASSES = ['client', 'emitter', 'publisher', 'subscription'].map((name) => `lib/client/${name}.ts`);
const PLATFORM = filesIn('node_modules/typescript/lib').filter((file) => /lib\.(?:es|dom)/.test(file));
/**
 * Internal too, although they have no capital letter or occur in one of those files. The client must not use one of them as the
 * name of a header, a field of JSON, or a property of the platform.
 */
const ALSO_INTERNAL = `advance allow avoid avoids chars check conn connections core covers deliver disconnect drop emit emitGap expire fail
  finish flush greeting handle hasListener isActive item items loading main manager merge obstacle onDeleted onGap onMembers onState
  onSubscribed own phase pick publishes reader readers redirects refusal resend restart run sender started stop tick timeouts
  tries unanswered waitForRoom window endSubscription isForApplication listensToGaps onActive onFull stopReading
  format incoming listened load outgoing platform ports query watch
  hasAllOf hasSentAll paceMs rewind sendable takeChanged urls wake`;
const COMMENT = /\/\*[\s\S]*?\*\//g;
/** The declaration of a member of a class, an interface or a constant. */
const MEMBER = /(?<=^ {2}(?:(?:abstract|async|get|override|protected|readonly) )*)\w+(?=\??(?:[(:<]| =))/gm;

export function internalNames(): RegExp {
  const reserved = new Set([...matches([...BORDERS, ...PLATFORM], /\w+/g), ...matches(PUBLIC_CLASSES, MEMBER)]);
  const members = matches([...filesIn('lib/client'), 'lib/reader/backlog.ts'], MEMBER);
  const names = members.filter((name) => /[A-Z]/.test(name) && !reserved.has(name));
  return new RegExp(`^(?:${[...names, ...ALSO_INTERNAL.split(/\s+/)].join('|')})$`);
}

/** Files whose classes or interfaces extend or stand in for each other. */
const FAMILIES = [
  /\/(?:base-core|core|publisher-core)\.ts$/,
  /\/(?:catch-up|client|emitter|pattern-subscription|subscription)\.ts$/,
  /\/connection(?:-manager)?\.ts$/,
  /\/socket-(?:resumer|session)\.ts$/,
];
/** Without `s`, which is a property of its own. */
const LETTERS = [...'etirhonadlucfpgmvybwkxqjzMSTAEOICNPRLDBUFWHKVGJYZQX$_'];

/**
 * Saves another 0.4 kB, because most internal names get a single letter. Two names share a letter only if no file and no family
 * of files declares both. test/client/short-names.test.ts has the compiler check that no object has both.
 */
export function shortNames(): Record<string, string> {
  const internal = internalNames();
  const files = [...filesIn('lib/client'), 'lib/reader/backlog.ts'].sort();
  const places = new Map<string, unknown[]>();
  for (const file of files) {
    const place = FAMILIES.find((family) => family.test(file)) ?? file;
    for (const name of matches([file], MEMBER))
      if (internal.test(name)) places.set(name, [...(places.get(name) ?? []), place]);
  }
  const uses = matches(files, /(?<=\.)\w+/g);
  const counts = new Map([...places.keys()].map((name) => [name, uses.filter((use) => use === name).length]));
  const taken = new Map(LETTERS.map((letter) => [letter, new Set<unknown>()]));
  const short: Record<string, string> = {};
  for (const [name, own] of [...places].sort(([a], [b]) => counts.get(b)! - counts.get(a)!)) {
    const letter = LETTERS.find((letter) => !own.some((place) => taken.get(letter)!.has(place)));
    if (letter === undefined) continue;
    short[name] = letter;
    for (const place of own) taken.get(letter)!.add(place);
  }
  return short;
}

function filesIn(folder: string): string[] {
  const names = readdirSync(folder, { recursive: true, encoding: 'utf8' });
  return names.filter((name) => name.endsWith('.ts')).map((name) => join(folder, name));
}

function matches(files: readonly string[], pattern: RegExp): string[] {
  return files.flatMap((file) => readFileSync(file, 'utf8').replace(COMMENT, '').match(pattern) ?? []);
}
