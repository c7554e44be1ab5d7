/** Finds the manual's blocks of code, and runs them as they are printed. */
import { transform } from 'esbuild';
import { readPages } from './pages.js';

export interface Block {
  readonly page: string;
  /** The heading above the block. */
  readonly section: string;
  readonly language: string;
  readonly code: string;
}

/** Those of the README and the guides, in the order of each page. */
export async function readBlocks(): Promise<Block[]> {
  const blocks: Block[] = [];
  for (const [page, text] of await readPages()) {
    if (!/^README\.md$|^docs\/[\w-]+\.md$/.test(page)) continue;
    let section = '';
    for (const [, heading, language, code] of text.matchAll(/^#+ ([^\n]*)|^ *```(\w*)\n(.*?)^ *```/gms)) {
      if (heading === undefined) blocks.push({ page, section, language: language!, code: code! });
      else section = heading;
    }
  }
  return blocks;
}

export function withoutComments(code: string): string {
  return code.replace(/^ *\/\*\*.*?\*\//gms, '').replace(/(?:^| )\/\/ .*/gm, '');
}

export function startsNode(code: string): boolean {
  return /\b(?:createNode|sharedNode)\(/.test(withoutComments(code));
}

export function hasLogin(code: string): boolean {
  return /\b(?:authenticate|tokenSecret|tokenJwks|authUrl)\b/.test(withoutComments(code));
}

/** The command and the arguments of each `halod start` and `halod dev` in a shell script. */
export function startCommandsIn(script: string): string[][] {
  const commands = script.replaceAll('\\\n', '').matchAll(/^(?:npx )?halod ((?:start|dev) [^#\n]*)/gm);
  return Array.from(commands, ([, words]) =>
    words!
      .trim()
      .split(/ +/)
      .map((word) => word.replaceAll("'", '')),
  );
}

const AsyncFunction = (async () => undefined).constructor as FunctionConstructor;

/**
 * Runs JavaScript or TypeScript, and resolves with the value of the expression `result` at its end. `given` replaces the
 * imports, and has the names that the page assumes.
 */
export async function evaluate<T>(code: string, given: object, result = 'undefined'): Promise<T> {
  const script = await transform(code.replace(/^import .*|^export /gm, ''), { loader: 'ts' });
  // inside the braces, the code may declare a given name itself
  return new AsyncFunction(...Object.keys(given), `{${script.code}\nreturn ${result};}`)(...Object.values(given));
}
