/** Tells from its compiled text whether a test file may share a worker with others, or run at a low priority. In doubt, it may not. */
import { existsSync, readFileSync } from 'node:fs';
import { dirname, join } from 'node:path';
import { transformSync } from 'esbuild';

export const AVA_IMPORT = /^import test(?:, \{\})? from 'ava';/m;

const REASONS_TO_RUN_ALONE = [
  // a hook or `only` would apply to the other files too
  /\btest\.(?:serial\.)?(?:before|after|only|failing|todo|macro|meta)|\btest\.skip|\bt\.(?:context|title|snapshot)\b/,
  // changes or observes the whole worker
  /\bglobalThis\b|\bmock\.timers\b|\.prototype\.\w+ = |\b(?:console|process|performance|Date|Math)\.\w+ = /,
  /\bprocess\.(?:on|once)\(|\b(?:assign|method|once)\((?:process|console|performance|Date)\b|'node:diagnostics_channel'/,
  // changes a constant such as LIMITS
  /\bObject\.assign\([A-Z]|\b[A-Z][A-Z_]+\.\w+ = /,
  /\bruns in a worker of its own\b/,
];

const SIGNS_OF_DEADLINES = /\bsetTimeout\b|\btimeout[(:]|\bcreateNode\b.* from '\./;

/** Many files import the same fixtures, which are examined only once. */
const harmless = new Set<string>();

/** AVA accepts no more tests after such an `await`. CommonJS cannot express it, so esbuild refuses to convert the module. */
function hasTopLevelAwait(code: string): boolean {
  if (!code.includes('await')) return false;
  try {
    transformSync(code, { format: 'cjs' });
    return false;
  } catch {
    return true;
  }
}

/** The code of `file`, and of the fixtures that it imports from `folder`. */
function* codeWithFixtures(file: string, folder: string): Generator<string> {
  const modules = new Set([file]);
  // the loop also visits the modules that it adds
  for (const module of modules) {
    const code = readFileSync(module, 'utf8');
    yield code;
    for (const [, relative] of code.matchAll(/^import .*'(\.[^']*)';$/gm)) {
      const imported = join(dirname(module), relative!);
      if (imported.startsWith(folder) && existsSync(imported)) modules.add(imported);
    }
  }
}

export function canShareWorker(file: string, folder: string): boolean {
  for (const code of codeWithFixtures(file, folder)) {
    if (harmless.has(code)) continue;
    if (REASONS_TO_RUN_ALONE.some((reason) => reason.test(code)) || hasTopLevelAwait(code)) return false;
    harmless.add(code);
  }
  return AVA_IMPORT.test(readFileSync(file, 'utf8'));
}

/** Whether the file may fail if it gets little CPU time. */
export function hasDeadlines(file: string, folder: string): boolean {
  return [...codeWithFixtures(file, folder)].some((code) => SIGNS_OF_DEADLINES.test(code));
}
