/** Tells from its compiled text whether a test file may share a worker with others. In doubt, it may not. */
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

/** Also looks at the fixtures that `file` imports from `folder`. */
export function canShareWorker(file: string, folder: string): boolean {
  const modules = new Set([file]);
  // the loop also visits the modules that it adds
  for (const module of modules) {
    if (harmless.has(module)) continue;
    const code = readFileSync(module, 'utf8');
    if (module === file && !AVA_IMPORT.test(code)) return false;
    if (REASONS_TO_RUN_ALONE.some((reason) => reason.test(code)) || hasTopLevelAwait(code)) return false;
    for (const [, relative] of code.matchAll(/^import .*'(\.[^']*)';$/gm)) {
      const imported = join(dirname(module), relative!);
      if (imported.startsWith(folder) && existsSync(imported)) modules.add(imported);
    }
  }
  for (const module of modules) harmless.add(module);
  return true;
}
