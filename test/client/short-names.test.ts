/** The minified client gives one letter to several internal names, which is only right if no object has two of them. */
import { join } from 'node:path';
import test from 'ava';
import ts from 'typescript';
import { shortNames } from '../../scripts/internal-names.js';
import { ROOT } from '../architecture/sources.js';

test('no value of the client, nor the type as which it is used, has two properties with the same short name', (t) => {
  const short = new Map(Object.entries(shortNames()));
  const options = { strict: true, target: ts.ScriptTarget.ES2023, module: ts.ModuleKind.NodeNext, types: [] };
  const program = ts.createProgram([join(ROOT, 'lib/client/browser.ts')], options);
  const checker = program.getTypeChecker();
  // a value has only one type of a union
  const membersOf = (type: ts.Type): ts.Type[] => (type.isUnion() ? type.types : [type]);
  const clashes = new Set<string>();
  const checked = new Map<ts.Type, Set<ts.Type>>();
  const check = (type: ts.Type, usedAs: ts.Type): void => {
    if (checked.get(type)?.has(usedAs)) return;
    checked.set(type, (checked.get(type) ?? new Set()).add(usedAs));
    const owners = new Map<string, string>();
    for (const { name } of [...type.getProperties(), ...usedAs.getProperties()]) {
      const letter = short.get(name) ?? name;
      if ((owners.get(letter) ?? name) !== name) clashes.add(`${owners.get(letter)} and ${name}`);
      owners.set(letter, name);
    }
  };
  const visit = (node: ts.Node): void => {
    if (ts.isObjectLiteralExpression(node) || ts.isIdentifier(node) || node.kind === ts.SyntaxKind.ThisKeyword) {
      // the compiler gives `b` in `a ?? b` the context of `a`, although it is not used as that
      const { parent } = node;
      const isFallback =
        ts.isBinaryExpression(parent) && parent.operatorToken.kind === ts.SyntaxKind.QuestionQuestionToken;
      const usedAs = checker.getContextualType(isFallback ? parent : (node as ts.Expression));
      for (const type of membersOf(checker.getTypeAtLocation(node)))
        for (const other of membersOf(usedAs ?? type)) check(type, other);
    }
    ts.forEachChild(node, visit);
  };
  for (const file of program.getSourceFiles()) if (file.fileName.includes('/lib/client/')) visit(file);
  t.true(short.size > new Set(short.values()).size);
  t.deepEqual([...clashes], []);
});
