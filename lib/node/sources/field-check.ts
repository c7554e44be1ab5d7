/**
 * A `{field}` that no entry has is a mistake in `channel`, for which all entries would be skipped. So an entry that lacks a field
 * is skipped only once another has it.
 */
import type { SourceEntry } from '../../config/source.js';
import { suggestion } from '../../wire/nearest.js';
import { fieldsIn, hasField } from './message.js';

export type Content = Pick<SourceEntry, 'json' | 'fields'>;

/** This many of the newest entries are searched for a field that the next entries lack. */
export const SAMPLE_ENTRIES = 100;

export class FieldCheck {
  #unseen: readonly string[];

  constructor(channel: string) {
    this.#unseen = fieldsIn(channel);
  }

  /** `known`: names to suggest, beside the fields of the entries. @throws Error */
  async check(
    entries: readonly Content[],
    readNewest: () => Promise<readonly Content[]>,
    known: readonly string[] = [],
  ): Promise<void> {
    const lacking = (): string | undefined =>
      this.#unseen.find((field) => entries.some((entry) => hasField(entry, field) === false));
    this.#search(entries);
    if (lacking() === undefined) return;
    this.#search(await readNewest());
    const field = lacking();
    if (field === undefined) return;
    const entry = entries.find((one) => hasField(one, field) === false)!;
    const names = [...known, ...Object.keys({ ...entry.fields, ...dataOf(entry) })];
    throw new Error(`the channel needs {${field}}, which no recent entry has${suggestion(field, names)}`);
  }

  #search(entries: readonly Content[]): void {
    this.#unseen = this.#unseen.filter((field) => !entries.some((entry) => hasField(entry, field)));
  }
}

function dataOf({ json }: Content): object {
  const data: unknown = JSON.parse(typeof json === 'string' ? json : new TextDecoder().decode(json));
  return typeof data === 'object' && !Array.isArray(data) ? { ...data } : {};
}
