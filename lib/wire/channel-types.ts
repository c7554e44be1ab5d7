/**
 * Derives the type of a channel's data from the channel's name. This file has only types, so it adds nothing to a
 * bundle.
 *
 * Each exported type first checks `IsDeclared`, which the compiler resolves immediately, even inside generic code. A
 * program that does not augment `Register` therefore sees plain signatures.
 */

/**
 * Declares the data of your channels. The node, the client, the publisher and the React hooks then find the type of the
 * data by the channel's name.
 * @example
 * ```typescript
 * import { z } from 'zod';
 *
 * export const channels = { 'chat:*': { schema: z.object({ text: z.string() }) } };
 *
 * declare module 'halod/client' {
 *   interface Register { channels: typeof channels }
 * }
 * ```
 */
// biome-ignore lint/suspicious/noEmptyInterface: apps add to it, which a type alias does not allow
export interface Register {}

type IsDeclared = Register extends { channels: object } ? true : false;
type Rules = Register extends { channels: infer Declared } ? Declared : object;
type Pattern = keyof Rules & string;

/** A node validates what a client sends (`input`), and stores the result. What an app sends is stored as it is (`output`). */
type Side = 'input' | 'output';

/** What readers of the channel get. It is `Otherwise` if the name is any `string`, as it is after an explicit type argument. */
export type ReceivedData<Name extends string, Otherwise = unknown> = IsDeclared extends true
  ? Or<AfterJson<DataOf<Name, 'output'>>, Otherwise>
  : Otherwise;

/** What `useChannel` lists. It shows the user's own message as it was sent, until the stored one arrives. */
export type ListedData<Name extends string, Otherwise = unknown> = IsDeclared extends true
  ? Or<Widened<AfterJson<DataOf<Name, 'output'>>, DataOf<Name, 'input'>>, Otherwise>
  : Otherwise;

type Widened<Data, Other> = [Other] extends [Data] ? Data : Data | Other;

/** What readers of `{ match }` or `{ channels }` get: the data of any channel that they may read. */
export type ReceivedFrom<Reads, Otherwise = unknown> = IsDeclared extends true
  ? Reads extends { readonly match: infer Match extends string }
    ? Or<AfterJson<DataOfMatch<Match>>, Otherwise>
    : ReceivedData<
        Reads extends { readonly channels: readonly (infer Name extends string)[] } ? Name : string,
        Otherwise
      >
  : Otherwise;

/** What may be published to the channel. If `Name` is a union, the data has to fit each of its channels. */
export type SentData<Name extends string, S extends Side, Otherwise = unknown> = IsDeclared extends true
  ? (Name extends unknown ? (data: DataOf<Name, S>) => void : never) extends (data: infer Data) => void
    ? Or<Data, Otherwise>
    : never
  : Otherwise;

export type EndOption = boolean | 'error' | undefined;
export type KeyOption = string | undefined;

/** Like `SentData`, but `null` may remove a key or end the channel, and `end: 'error'` takes a text. */
export type DataArgument<Name extends string, S extends Side, End, Key> = IsDeclared extends true
  ?
      | SentData<Name, S>
      | (End extends 'error' ? string | null : End extends true ? null : never)
      | (Key extends string ? null : never)
  : unknown;

/** The options of a publish, from which the compiler infers `End` and `Key` for `DataArgument`. */
export type OptionsArgument<Options, End, Key> = IsDeclared extends true
  ? Options & { readonly end?: End; readonly key?: Key }
  : Options;

/** A message of an app that has its channel, data and options in one object. */
export type Addressed<Message, Name extends string, End, Key> = IsDeclared extends true
  ? Omit<Message, 'channel' | 'data'> & OptionsArgument<{ readonly channel: Name }, End, Key> & Pairs<Name, End, Key>
  : Message;

type Pairs<Name extends string, End, Key> = Name extends infer One extends string
  ? { readonly channel: One; readonly data: DataArgument<One, 'output', End, Key> }
  : never;

type Or<Data, Otherwise> = unknown extends Data ? Otherwise : Data;

type DataOf<Name extends string, S extends Side> = string extends Name
  ? unknown
  : Name extends unknown
    ? [Matching<Name>] extends [never]
      ? unknown
      : DataOfRule<Rules[Narrowest<Matching<Name>>], S>
    : never;

/** `chat:*` reads the channels of its own rule, and those of a narrower rule such as `chat:admin:*`. */
type DataOfMatch<Match extends string> =
  | DataOf<Match, 'output'>
  | DataOfRule<
      Rules[Extract<HeadOf<Match> extends '*' ? PatternWithSchema : WithHead<HeadOf<Match>>, NamesOf<Match>>],
      'output'
    >;

/** `chat:*` becomes `chat:${string}`. */
type NamesOf<P extends string> = P extends `${infer Start}*${infer Rest}` ? `${Start}${string}${NamesOf<Rest>}` : P;

/** `chat` for `chat:*` and for `chat:1`. It is `*` if there is no colon, or a star comes before it. */
type HeadOf<Name> = Name extends `${infer Head}:${string}` ? (Head extends `${string}*${string}` ? '*' : Head) : '*';

/** A rule without a schema leaves that of a wider rule in force. */
type PatternWithSchema = { [P in Pattern]: Rules[P] extends { readonly schema: unknown } ? P : never }[Pattern];

/** An index, so that the compiler need not compare each name with each pattern. */
type PatternsByHead = { [P in PatternWithSchema as HeadOf<P>]: P };
type WithHead<Head extends string> = PatternsByHead extends Record<Head, infer P extends Pattern> ? P : never;

type Matching<Name, P extends Pattern = WithHead<HeadOf<Name>> | WithHead<'*'>> = P extends unknown
  ? Name extends NamesOf<P>
    ? P
    : never
  : never;

/**
 * Picks the narrowest pattern, as a node does: `chat:admin:*` rather than `chat:*`. Patterns that overlap only partly
 * all remain, so their union includes the node's choice.
 */
type Narrowest<All extends Pattern, P extends Pattern = All> = P extends unknown
  ? [Extract<Exclude<All, P>, NamesOf<P>>] extends [never]
    ? P
    : never
  : never;

/** `schema` is a Standard Schema, or the type of the data itself. */
type DataOfRule<Rule, S extends Side> = Rule extends { readonly schema: infer Schema }
  ? [Schema] extends [{ readonly '~standard': infer Standard }]
    ? Field<NonNullable<Field<Standard, 'types'>>, S>
    : Schema
  : unknown;

type Field<Type, Name> = Name extends keyof Type ? Type[Name] : unknown;

/**
 * Data travels as JSON, so a `Date` arrives as a string. A type that JSON leaves unchanged is returned as it is, so
 * that editors show its name.
 */
type AfterJson<Data> = [Data] extends [AsJson<Data>] ? Data : AsJson<Data>;

/** The compiler expands tuples eagerly, so `Depth` ends a recursive one by treating its fourth level as an array. */
type AsJson<Data, Depth extends 0[] = []> = Data extends string | number | Uint8Array
  ? Data
  : Data extends { toJSON(): infer Json }
    ? Json
    : Data extends readonly (infer Item)[]
      ? ['0', Depth['length']] extends [keyof Data, 0 | 1 | 2]
        ? { [Index in keyof Data]: AsJson<Data[Index], [...Depth, 0]> }
        : readonly AsJson<Item>[]
      : Data extends object
        ? { [Name in keyof Data]: AsJson<Data[Name]> }
        : Data;
