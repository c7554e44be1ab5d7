/**
 * Moves the code of a bundled module into a function. At the top of a module, V8 treats only an unexported `const` as
 * constant, and esbuild declares everything with `var` or `function`. Inside a function, V8 sees which names are never
 * assigned again, and compiles their values into the code. On three nodes, that saves a tenth of the CPU time of a delivery
 * (`npm run bench -- earlier`, beside a build without this step).
 */
import { transformSync } from 'esbuild';

const IMPORT = /^import (?:[^;"]* from )?"[^"]+";\n/gm;
const EXPORT = /^export \{[^}]*\};\n/gm;
const IMPORTED_NAME = /[\w$]+(?=,|\s*\}| from ")/g;
const EXPORTED_NAME = /(?<=[{,]\s*)[\w$]+/g;

/**
 * `text` is the output of esbuild, with `importCount` import statements. Importers get the value that an export has when the
 * module has run, so no export may be assigned later.
 */
export function inFunctionScope(text: string, importCount: number): string {
  const [exports, ...moreExports] = text.match(EXPORT) ?? [];
  if (exports === undefined) return text;
  if (moreExports.length > 0) throw new Error('found more than one export statement');
  const imports: string[] = text.match(IMPORT) ?? [];
  if (imports.length !== importCount) throw new Error(`found ${imports.length} imports instead of ${importCount}`);
  const imported = namesIn(imports);
  const own = [...new Set(exports.match(EXPORTED_NAME))].filter((name) => !imported.includes(name));
  const body = text.replace(IMPORT, '').replace(EXPORT, '');
  // other imports stay live bindings, because an app may replace a function of Node.js at any time
  const parameters = namesIn(imports.filter((statement) => statement.includes('"./chunk-'))).join(', ');
  const results = `{ ${own.join(', ')} }`;
  const moved = `${imports.join('')}const ${results} = (function (${parameters}) {\n${body}return ${results};\n})(${parameters});\n${exports}`;
  // throws for code that is valid only at the top of a module, such as `await`
  transformSync(moved);
  return moved;
}

function namesIn(imports: readonly string[]): string[] {
  return imports.flatMap((statement) => statement.match(IMPORTED_NAME) ?? []);
}
