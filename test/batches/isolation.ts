/** Tells from its compiled text whether a test file may share a worker with others. In doubt, it may not. */
import { existsSync, readFileSync } from 'node:fs';
import { dirname, join } from 'node:path';

export const AVA_IMPORT = /^import test(?:, \{\})? from 'ava';/m;

const REASONS_TO_RUN_ALONE = [
  // AVA accepts no more tests after a top-level `await`
  /^(?!.*\basync\b)\w.*\bawait\b/m,
  // a hook or `only` would apply to the other files too
  /\btest\.(?:serial\.)?(?:before|after|only|failing|todo|macro|meta)|\btest\.skip|\bt\.(?:context|title|snapshot)\b/,
  // changes or observes the whole worker
  /\bglobalThis\b|\bmock\.timers\b|\.prototype\.\w+ = |\b(?:console|process|performance|Date|Math)\.\w+ = /,
  /\bprocess\.(?:on|once)\(|\b(?:assign|method|once)\((?:process|console|performance|Date)\b|'node:diagnostics_channel'/,
  /\bruns in a worker of its own\b/,
];

/** Also looks at the fixtures that `file` imports from `folder`. */
export function canShareWorker(file: string, folder: string): boolean {
  const modules = new Set([file]);
  // the loop also visits the modules that it adds
  for (const module of modules) {
    const code = readFileSync(module, 'utf8');
    if (module === file && !AVA_IMPORT.test(code)) return false;
    if (REASONS_TO_RUN_ALONE.some((reason) => reason.test(code))) return false;
    for (const [, relative] of code.matchAll(/^import .*'(\.[^']*)';$/gm)) {
      const imported = join(dirname(module), relative!);
      if (imported.startsWith(folder) && existsSync(imported)) modules.add(imported);
    }
  }
  return true;
}
