/**
 * The layout of a message between nodes is declared once, and its type, its encoder and its decoder follow from that. In a frame a
 * message is an array [number, …fields], with the fields in the order of their declaration. A receiver ignores further fields, so a
 * later release may append some. Never reorder fields, and never use a number again.
 */
import { bool, fail, list, text } from './fields.js';

export type EncodedMessage = readonly unknown[];

/** Checks a value from a peer and returns it. `earlier`: the message's fields that are already read, by name. @throws MalformedFrame */
type Read<T> = (value: unknown, earlier?: Record<string, unknown>) => T;

/** A field that has another form in a frame than in memory. */
export interface PackedField<T> {
  readonly read: Read<T>;
  write(value: T): unknown;
  /** The value is a list that takes all remaining elements of the array. */
  readonly isRest?: boolean;
}

/** A field that is sent as it is needs only a function that checks it. */
export type Field<T> = Read<T> | PackedField<T>;
type Fields = Record<string, Field<unknown>>;
/** The type that a field or a record has in memory. */
export type ValueOf<F> = F extends Read<infer T> | { read: Read<infer T> } ? T : never;
type OptionalNames<F> = { [Name in keyof F]: undefined extends ValueOf<F[Name]> ? Name : never }[keyof F];
type Values<F> = { readonly [Name in Exclude<keyof F, OptionalNames<F>>]: ValueOf<F[Name]> } & {
  readonly [Name in OptionalNames<F>]?: ValueOf<F[Name]>;
};

/** The number and the fields of each type of message. */
type Layouts = Record<string, readonly [number, Fields]>;
export type MessageOf<L extends Layouts> = { [Type in keyof L]: { readonly type: Type } & Values<L[Type][1]> }[keyof L];

/** `decode` throws `MalformedFrame` if the message is malformed, and the link is then closed. */
export function codecOf<L extends Layouts>(layouts: L) {
  const all = Object.entries(layouts).map(([type, [number, fields]]) => ({ type, number, fields: inOrder(fields) }));
  const byType = new Map<unknown, (typeof all)[number]>(all.map((layout) => [layout.type, layout]));
  const byNumber = new Map<unknown, (typeof all)[number]>(all.map((layout) => [layout.number, layout]));
  return {
    encode(message: MessageOf<L>): EncodedMessage {
      const { number, fields } = byType.get(message.type)!;
      return writeFields(fields, message, [number]);
    },
    decode(encoded: EncodedMessage): MessageOf<L> {
      const { type, fields } = byNumber.get(encoded[0]) ?? fail(`no message has the number ${String(encoded[0])}`);
      return readFields(fields, encoded, 1, { type }) as MessageOf<L>;
    },
  };
}

/** An object within a message, as an array of its fields. A longer array than `lengthMax` is malformed. */
export function record<F extends Fields>(layout: F, lengthMax?: number): PackedField<Values<F>> {
  const fields = inOrder(layout);
  return {
    read: (value) => readFields(fields, list(value, lengthMax), 0, {}) as Values<F>,
    write: (values) => writeFields(fields, values, []),
  };
}

export function listOf<T>(field: Field<T>, max?: number): PackedField<readonly T[]> {
  const { read, write } = packed(field);
  return {
    read: (value) => list(value, max).map((item) => read(item)),
    write: (items) => (typeof field === 'function' ? items : items.map(write)),
  };
}

export function nullable<T>(field: Field<T>): PackedField<T | null> {
  const { read, write } = packed(field);
  return {
    read: (value) => (value === null ? null : read(value)),
    write: (value) => (value === null ? null : write(value)),
  };
}

/** A field at the end of a message, which may be left out. */
export function optional<T>(field: Field<T>): PackedField<T | undefined> {
  const { read, write } = packed(field);
  return {
    read: (value) => (value === undefined ? undefined : read(value)),
    write: (value) => (value === undefined ? undefined : write(value)),
  };
}

/** A boolean at the end of a message, which is only sent if it is true. */
export const flag: PackedField<boolean | undefined> = {
  read: (value) => (value !== undefined && bool(value) ? true : undefined),
  write: (value) => value || undefined,
};

export function textUpTo(bytesMax: number): Read<string> {
  return (value) => text(value, bytesMax);
}

/** One of these values, sent as its index. So only append to them. */
export function indexIn<T>(values: readonly T[]): PackedField<T> {
  return {
    read: (index) => (typeof index === 'number' ? values[index] : undefined) ?? fail('no such value'),
    write: (value) => values.indexOf(value),
  };
}

type NamedField = Required<PackedField<unknown>> & { readonly name: string };

function packed<T>(field: Field<T>): PackedField<T> {
  return typeof field === 'function' ? { read: field, write: (value) => value } : field;
}

function inOrder(fields: Fields): NamedField[] {
  return Object.entries(fields).map(([name, field]) => {
    const { read, write, isRest = false } = packed(field);
    return { name, read, write, isRest };
  });
}

function readFields(
  fields: readonly NamedField[],
  array: EncodedMessage,
  at: number,
  into: Record<string, unknown>,
): unknown {
  for (let i = 0; i < fields.length; i++) {
    const { name, read, isRest } = fields[i]!;
    const value = read(isRest ? array.slice(at) : array[at++], into);
    if (value !== undefined) into[name] = value;
  }
  return into;
}

function writeFields(fields: readonly NamedField[], values: object, into: unknown[]): unknown[] {
  for (let i = 0; i < fields.length; i++) {
    const { name, write, isRest } = fields[i]!;
    const value = write((values as Record<string, unknown>)[name]);
    if (isRest) into.push(...(value as unknown[]));
    else into.push(value);
  }
  // an absent optional field is left out at the end, and is sent as 0 before one that is present
  while (into.at(-1) === undefined) into.pop();
  return into.includes(undefined) ? into.map((value) => (value === undefined ? 0 : value)) : into;
}
