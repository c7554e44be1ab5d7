/** A switch over a union must have a default or let the compiler report missing cases, so that no new type is forgotten. */
import { readFile } from 'node:fs/promises';
import { join } from 'node:path';
import test from 'ava';
import ts from 'typescript';
import { ROOT, sourcesBelow } from './sources.js';

/** Without a default, the compiler reports a missing case only if the function must return a value. */
function isExhaustive(node: ts.SwitchStatement): boolean {
  if (node.caseBlock.clauses.some(ts.isDefaultClause)) return true;
  let enclosing: ts.Node = node;
  while (!ts.isFunctionLike(enclosing)) enclosing = enclosing.parent;
  return enclosing.type !== undefined && enclosing.type.kind !== ts.SyntaxKind.VoidKeyword;
}

/** Finds switches over a field that tells the members of a union apart: `type`, `kind` or `at`. */
function switchesIn(file: string, text: string): { readonly at: string; readonly node: ts.SwitchStatement }[] {
  const source = ts.createSourceFile(file, text, ts.ScriptTarget.Latest, true);
  const found: { at: string; node: ts.SwitchStatement }[] = [];
  const visit = (node: ts.Node): void => {
    if (ts.isSwitchStatement(node) && /\.(?:type|kind|at)$/.test(node.expression.getText())) {
      found.push({ at: `${file}:${source.getLineAndCharacterOfPosition(node.getStart()).line + 1}`, node });
    }
    ts.forEachChild(node, visit);
  };
  visit(source);
  return found;
}

test('every switch over a union has a default, or the compiler reports missing cases', async (t) => {
  const files = await sourcesBelow('lib');
  const texts = await Promise.all(files.map((file) => readFile(join(ROOT, file), 'utf8')));
  const switches = files.flatMap((file, i) => switchesIn(file, texts[i]!));
  t.true(switches.length > 10, 'the search finds the switches');
  t.deepEqual(
    switches.filter(({ node }) => !isExhaustive(node)).map(({ at }) => at),
    [],
  );
});
