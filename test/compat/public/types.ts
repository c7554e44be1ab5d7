/**
 * Turns TypeScript types into lines of the list. Types are spelled out field by field, so that the names of those that are not
 * exported do not matter. What a program passes in may become wider, and what it gets out narrower.
 */
import ts from 'typescript';
import { bound } from './list.js';

type Direction = 'in' | 'out';

/** `NodeCore` is exported, but its other members serve the node's own transports. */
const PUBLIC_OF_CORE = new Set(['id', 'state', 'cluster', 'locate']);
/** Members of exported classes that only halod itself calls. */
const INTERNAL: Readonly<Record<string, readonly string[]>> = {
  Node: ['endDrainAfter', 'eventStream', 'refuseClients'],
  AppSubscription: ['attach'],
  Client: ['subscribeOrThrow'],
  Subscription: [
    'deliver',
    'end',
    'export',
    'fail',
    'onDeleted',
    'onGap',
    'onMembers',
    'onState',
    'onSubscribed',
    'changedKey',
    'reader',
    'waitForRoom',
  ],
};
/** The fields that tell the variants of a union apart. */
const TAGS = ['type', 'kind', 'event'];
/** A union of up to this many words is repeated wherever it is used. */
const SHORT_LIST = 10;

const SIMPLE_KINDS: readonly (readonly [ts.TypeFlags, string])[] = [
  [ts.TypeFlags.Any | ts.TypeFlags.Unknown, 'anything'],
  [ts.TypeFlags.StringLike, 'string'],
  [ts.TypeFlags.NumberLike, 'number'],
  [ts.TypeFlags.BigIntLike, 'bigint'],
  [ts.TypeFlags.BooleanLike, 'boolean'],
  [ts.TypeFlags.ESSymbolLike, 'symbol'],
  [ts.TypeFlags.VoidLike, 'undefined'],
  [ts.TypeFlags.Null, 'null'],
];

export class TypeLines {
  readonly lines = new Set<string>();
  readonly #program: ts.Program;
  readonly #checker: ts.TypeChecker;
  /** Exported types with methods. They are spelled out once, and named elsewhere. */
  readonly #names = new Map<ts.Symbol, string>();
  /** Long exported unions of words, such as the error codes. They too are spelled out once. */
  readonly #wordLists = new Map<string, readonly ts.Type[]>();
  /** The types that are being spelled out, which a recursive type would enter again. */
  readonly #open = new Set<ts.Type>();

  constructor(program: ts.Program) {
    this.#program = program;
    this.#checker = program.getTypeChecker();
  }

  /** `entries`: the source file of each entry of the package, by the name that apps import. */
  addExports(entries: Readonly<Record<string, string>>): void {
    const all = Object.entries(entries).flatMap(([entry, file]) =>
      this.#exportsOf(file).map((found) => ({ ...found, subject: `export ${entry} ${found.name}` })),
    );
    for (const { name, symbol } of all) {
      if (this.#hasMethods(symbol) && !this.#names.has(symbol)) this.#names.set(symbol, name);
      const type = this.#checker.getDeclaredTypeOfSymbol(symbol);
      if (type.isUnion() && type.types.length > SHORT_LIST && type.types.every((word) => word.isLiteral()))
        this.#wordLists.set(name, type.types);
    }
    for (const { subject, name, symbol, isValue } of all) {
      this.lines.add(`${subject}: exists`);
      if (isValue) this.lines.add(`${subject}: exists at run time`);
      if (isValue) this.#addValue(subject, symbol);
      if (!(symbol.flags & ts.SymbolFlags.Type)) continue;
      const type = this.#checker.getDeclaredTypeOfSymbol(symbol);
      if (this.#names.has(symbol) || name.endsWith('Events')) this.#addMembers(subject, type, 'out');
      // only the functions that use a type say whether it goes in or out, and it is spelled out there
      else for (const variant of this.#variantsOf(type)) this.#addNames(subject, variant);
    }
  }

  /** Adds a type that a file exports. */
  addNamed(subject: string, file: string, name: string, direction: Direction): void {
    const { symbol } = this.#exportsOf(file).find((found) => found.name === name)!;
    this.#add(subject, this.#checker.getDeclaredTypeOfSymbol(symbol), direction);
  }

  /** Adds the objects with a field `event` that are passed to this function in these files. */
  addEventsPassedTo(subject: string, callee: string, files: readonly ts.SourceFile[]): void {
    const visit = (node: ts.Node): void => {
      if (ts.isCallExpression(node) && node.expression.getText() === callee) {
        const event = /^\{\s*event: '([\w-]+)'/.exec(node.arguments[0]!.getText())?.[1];
        if (event) this.#addNames(`${subject}[event=${event}]`, this.#checker.getTypeAtLocation(node.arguments[0]!));
      }
      ts.forEachChild(node, visit);
    };
    for (const file of files) visit(file);
  }

  #exportsOf(file: string): { name: string; symbol: ts.Symbol; isValue: boolean }[] {
    const checker = this.#checker;
    return checker.getExportsOfModule(checker.getSymbolAtLocation(this.#program.getSourceFile(file)!)!).map((alias) => {
      const symbol = alias.flags & ts.SymbolFlags.Alias ? checker.getAliasedSymbol(alias) : alias;
      const isTypeOnly = alias.declarations!.some(ts.isTypeOnlyImportOrExportDeclaration);
      return { name: alias.name, symbol, isValue: (symbol.flags & ts.SymbolFlags.Value) !== 0 && !isTypeOnly };
    });
  }

  #addValue(subject: string, symbol: ts.Symbol): void {
    const type = this.#checker.getTypeOfSymbol(symbol);
    if (!(symbol.flags & ts.SymbolFlags.Class)) return this.#add(subject, type, 'out');
    for (const signature of type.getConstructSignatures()) this.#addParameters(`${subject}.new`, signature, 'in');
  }

  #addNames(subject: string, type: ts.Type): void {
    if (type.isLiteral()) this.lines.add(`${subject}: may be ${JSON.stringify(type.value)}`);
    if (this.#nameOf(type) !== null) return;
    for (const { name } of this.#membersOf(type)) this.lines.add(`${subject}.${name}: exists`);
  }

  #add(subject: string, type: ts.Type, direction: Direction, isOptional = false): void {
    const variants = this.#variantsOf(type).filter(
      // an optional argument or field need not list `undefined`, since `needs only` says that
      ({ flags }) => !(isOptional && direction === 'in' && flags & ts.TypeFlags.Undefined),
    );
    const kinds = variants.map((variant) => this.#nameOf(variant) ?? this.#shapeOf(variant));
    // whatever replaces `unknown` or `void` in a result suits the programs that exist
    if (direction === 'out' && kinds.includes('anything')) this.lines.add(`${subject}: exists`);
    else if (direction === 'out' && !(type.flags & ts.TypeFlags.Void)) this.lines.add(bound(subject, 'is', kinds));
    const lists = [...this.#wordLists].filter(([, words]) => words.every((word) => variants.includes(word)));
    for (const [name] of lists) this.lines.add(`${subject}: ${direction === 'in' ? 'accepts' : 'may be'} any ${name}`);
    for (const [i, variant] of variants.entries()) {
      if (lists.some(([, words]) => words.includes(variant))) continue;
      const literal = variant.isLiteral() ? JSON.stringify(variant.value) : null;
      if (direction === 'in') this.lines.add(`${subject}: accepts ${literal ?? kinds[i]}`);
      else if (literal !== null) this.lines.add(`${subject}: may be ${literal}`);
      if (this.#open.has(variant)) continue;
      this.#open.add(variant);
      this.#addInside(subject, variant, direction);
      this.#open.delete(variant);
    }
  }

  #addInside(subject: string, type: ts.Type, direction: Direction): void {
    const checker = this.#checker;
    const isReference =
      (type as ts.ObjectType).objectFlags & ts.ObjectFlags.Reference && type.flags & ts.TypeFlags.Object;
    const items = isReference ? checker.getTypeArguments(type as ts.TypeReference) : [];
    if (checker.isArrayType(type)) return this.#add(`${subject}[]`, items[0]!, direction);
    if (checker.isTupleType(type))
      for (const [i, item] of items.entries()) this.#add(`${subject}[${i}]`, item, direction);
    else if (this.#nameOf(type) === null) this.#addMembers(subject + this.#tagOf(type), type, direction);
    else if (
      items.length > 0 &&
      this.#program.isSourceFileDefaultLibrary(type.symbol.declarations![0]!.getSourceFile())
    )
      this.#add(`${subject}<0>`, items[0]!, direction);
  }

  #addMembers(subject: string, type: ts.Type, direction: Direction): void {
    const signatures = type.getCallSignatures();
    for (const signature of signatures) {
      this.#addParameters(subject, signature, direction === 'in' ? 'out' : 'in');
      this.#add(`${subject}()`, signature.getReturnType(), direction);
    }
    const members = this.#membersOf(type);
    const isOptional = ({ flags }: ts.Symbol): boolean => (flags & ts.SymbolFlags.Optional) !== 0;
    for (const member of members)
      this.#add(`${subject}.${member.name}`, this.#checker.getTypeOfSymbol(member), direction, isOptional(member));
    for (const index of this.#checker.getIndexInfosOfType(type)) this.#add(`${subject}.*`, index.type, direction);
    const needed = members.filter((member) => !isOptional(member)).map(({ name }) => name);
    if (direction === 'in' && signatures.length === 0) this.lines.add(bound(subject, 'needs', needed));
  }

  #addParameters(subject: string, { parameters }: ts.Signature, direction: Direction): void {
    const needed: string[] = [];
    for (const [i, parameter] of parameters.entries()) {
      const declaration = parameter.valueDeclaration as ts.ParameterDeclaration | undefined;
      const isOptional = Boolean(declaration?.questionToken ?? declaration?.initializer ?? declaration?.dotDotDotToken);
      if (!isOptional) needed.push(`(${i})`);
      this.#add(`${subject}(${i})`, this.#checker.getTypeOfSymbol(parameter), direction, isOptional);
    }
    if (direction === 'in') this.lines.add(bound(subject, 'needs', needed));
  }

  /** A generic type stands for all that it may be. */
  #variantsOf(given: ts.Type): readonly ts.Type[] {
    if (this.#isOfLibrary(given)) return [given];
    if (given.isUnion()) return given.types.flatMap((type) => this.#variantsOf(type));
    const word = given.isIntersection() ? given.types.find((part) => part.isLiteral()) : undefined;
    if (word !== undefined) return [word];
    if (given.flags & ts.TypeFlags.Conditional) {
      const { trueType, falseType } = (given as ts.ConditionalType).root.node;
      return [trueType, falseType].flatMap((branch) => this.#variantsOf(this.#checker.getTypeFromTypeNode(branch)));
    }
    if (!(given.flags & ts.TypeFlags.Instantiable) || given.flags & ts.TypeFlags.StringLike)
      return given.flags & ts.TypeFlags.Never ? [] : [given];
    // the argument of a listener, which the type of its emitter's events spells out
    if (given.flags & ts.TypeFlags.IndexedAccess) return [this.#checker.getUnknownType()];
    const constraint = this.#checker.getBaseConstraintOfType(given);
    return constraint === undefined || constraint === given
      ? [this.#checker.getUnknownType()]
      : this.#variantsOf(constraint);
  }

  /** The word for a type that is not spelled out; null for one that is. */
  #nameOf(type: ts.Type): string | null {
    if (this.#isOfLibrary(type)) return type.aliasSymbol!.name;
    // a branded string is an intersection
    const flags = type.isIntersection() ? type.types.reduce((all, part) => all | part.flags, 0) : type.flags;
    const simple = SIMPLE_KINDS.find(([mask]) => flags & mask);
    if (simple !== undefined) return simple[1];
    if (this.#checker.isArrayType(type) || this.#checker.isTupleType(type)) return 'list';
    const symbol = type.getSymbol();
    if (symbol === undefined || !(symbol.flags & (ts.SymbolFlags.Class | ts.SymbolFlags.Interface))) return null;
    if (!this.#isOwn(symbol)) return symbol.name;
    // a class that is not exported is a part of the implementation
    return this.#names.get(symbol) ?? (symbol.flags & ts.SymbolFlags.Class ? 'object' : null);
  }

  #shapeOf(type: ts.Type): string {
    return type.getCallSignatures().length > 0 ? 'function' : 'object';
  }

  #tagOf(type: ts.Type): string {
    for (const tag of TAGS) {
      const field = type.getProperty(tag);
      const value = field && this.#checker.getTypeOfSymbol(field);
      if (value?.isStringLiteral()) return `[${tag}=${value.value}]`;
    }
    return '';
  }

  /** Leaves out members that are private, internal, or inherited from Node or a library. */
  #membersOf(type: ts.Type): ts.Symbol[] {
    return type.getProperties().filter((member) => {
      const declaration = member.declarations?.[0];
      const flags = declaration === undefined ? 0 : ts.getCombinedModifierFlags(declaration);
      if (/^#|^__[#@]/.test(member.name) || flags & ts.ModifierFlags.NonPublicAccessibilityModifier) return false;
      if (INTERNAL[type.getSymbol()?.name ?? '']?.includes(member.name)) return false;
      return this.#isOwn(member) && (type.getSymbol()?.name !== 'Core' || PUBLIC_OF_CORE.has(member.name));
    });
  }

  #hasMethods(symbol: ts.Symbol): boolean {
    if (!(symbol.flags & ts.SymbolFlags.Interface)) return (symbol.flags & ts.SymbolFlags.Class) !== 0;
    // options with callbacks go in, unlike the objects that halod returns
    if (symbol.name.endsWith('Options')) return false;
    const members = this.#membersOf(this.#checker.getDeclaredTypeOfSymbol(symbol));
    return members.some(({ flags }) => flags & ts.SymbolFlags.Method);
  }

  /** A union such as `ReactNode`, which its library may change. */
  #isOfLibrary(type: ts.Type): boolean {
    return type.isUnion() && type.aliasSymbol !== undefined && !this.#isOwn(type.aliasSymbol);
  }

  #isOwn({ declarations = [] }: ts.Symbol): boolean {
    return declarations.every((declaration) => !declaration.getSourceFile().isDeclarationFile);
  }
}

export function programOf(files: readonly string[], more: ts.CompilerOptions = {}): ts.Program {
  const options: ts.CompilerOptions = {
    target: ts.ScriptTarget.ES2023,
    module: ts.ModuleKind.NodeNext,
    strict: true,
    exactOptionalPropertyTypes: true,
    types: ['node'],
    ...more,
  };
  const host = ts.createCompilerHost(options);
  // the comments of the libraries are slow to parse
  host.jsDocParsingMode = ts.JSDocParsingMode.ParseNone;
  return ts.createProgram(files, options, host);
}
