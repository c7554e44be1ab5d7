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
  const known = new Map<ts.Type | undefined, string[]>([[undefined, []]]);
  const namesOf = (type: ts.Type | undefined): string[] => {
    if (!known.has(type)) {
      const names = type!.isUnion() ? type.types.flatMap(namesOf) : type!.getProperties().map(({ name }) => name);
      known.set(
        type,
        names.filter((name) => short.has(name) || name.length === 1),
      );
    }
    return known.get(type)!;
  };
  const clashes = new Set<string>();
  const visit = (node: ts.Node): void => {
    if (ts.isObjectLiteralExpression(node) || ts.isIdentifier(node) || node.kind === ts.SyntaxKind.ThisKeyword) {
      const owners = new Map<string, string>();
      for (const name of [checker.getTypeAtLocation(node), checker.getContextualType(node as ts.Expression)].flatMap(
        namesOf,
      )) {
        const letter = short.get(name) ?? name;
        if ((owners.get(letter) ?? name) !== name) clashes.add(`${owners.get(letter)} and ${name}`);
        owners.set(letter, name);
      }
    }
    ts.forEachChild(node, visit);
  };
  for (const file of program.getSourceFiles()) if (file.fileName.includes('/lib/client/')) visit(file);
  t.true(short.size > new Set(short.values()).size);
  t.deepEqual([...clashes], []);
});
