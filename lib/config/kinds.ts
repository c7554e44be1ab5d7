/** How the tables of options describe an option and its values. */

export type OptionKind =
  /** With `orNone`, also `false`. */
  | { readonly type: 'text'; readonly bytesMax: number; readonly orNone?: true }
  | { readonly type: 'list'; readonly itemsMax: number }
  /**
   * Strings that are never printed and, unlike those of a `list`, may contain commas. Each such option has a second form
   * that reads them from a file, such as `--api-key-file FILE`.
   */
  | { readonly type: 'secrets' }
  | { readonly type: 'flag' }
  /** Off, on for everything, or on for the items of a list. */
  | { readonly type: 'flag-or-list'; readonly itemsMax: number }
  | { readonly type: 'integer'; readonly min: number; readonly max: number; readonly powerOfTwo?: boolean }
  /** `1048576`, `512KiB`, `1MiB`. */
  | { readonly type: 'bytes'; readonly min: number; readonly max: number }
  /** Seconds, or with a unit: `500ms`, `30s`, `5m`, `1h`, `2d`. Kept in milliseconds. With `orNever`, also `false`. */
  | { readonly type: 'duration'; readonly minMs: number; readonly maxMs: number; readonly orNever?: true }
  | { readonly type: 'choice'; readonly choices: readonly string[] }
  /** A list, or its JSON, see source.ts. It is never printed, because URLs may contain passwords. */
  | { readonly type: 'sources' }
  /** An object, or its JSON, with options for each channel pattern, see channel-rules.ts. */
  | { readonly type: 'channels' };

export interface OptionSpec<K extends string = string, V = unknown> {
  /** As in `createNode`. */
  readonly key: K;
  /** As on the command line, without the dashes. */
  readonly name: string;
  /** The placeholder for the value in help texts. */
  readonly placeholder: string;
  readonly kind: OptionKind;
  readonly default: V;
  /** Nodes with different values refuse each other. */
  readonly clusterWide?: boolean;
  readonly help: string;
  /** For a `flag-or-list`, or a text that may be `false`: the help of `--no-NAME`. */
  readonly negativeHelp?: string;
}

export const KiB = 1024;
export const MiB = 1024 * KiB;
/** Times are in milliseconds. */
export const SECOND = 1_000;
export const DAY = 86_400 * SECOND;
export const YEAR = 365 * DAY;

export const text = (bytesMax: number): OptionKind => ({ type: 'text', bytesMax });
export const integer = (min: number, max: number): OptionKind => ({ type: 'integer', min, max });
export const duration = (minMs: number, maxMs: number): OptionKind => ({ type: 'duration', minMs, maxMs });
export const flag: OptionKind = { type: 'flag' };
export const secrets: OptionKind = { type: 'secrets' };

const PLACEHOLDERS: Partial<Record<OptionKind['type'], string>> = { integer: 'N', bytes: 'SIZE', duration: 'TIME' };

/** By default the name follows from the key (`historyAgeMs` is `history-age`), and the placeholder from the kind. */
export function option<K extends string, const V>(
  key: K,
  spec: Omit<OptionSpec<K, V>, 'key' | 'name' | 'placeholder'> & Partial<Pick<OptionSpec, 'name' | 'placeholder'>>,
): OptionSpec<K, V> {
  const name = key.replace(/Ms$/, '').replace(/[A-Z]/g, (letter) => `-${letter.toLowerCase()}`);
  return { key, name, placeholder: PLACEHOLDERS[spec.kind.type] ?? '', ...spec };
}
