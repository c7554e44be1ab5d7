/**
 * Checks the `{field}` placeholders in a source's `channel`. A field that no entry has is a mistake in the option, and would make
 * the source skip all entries. So an entry that lacks a field is only skipped once another entry has had that field.
 */

import { suggestion } from '../base/nearest.js';
import type { SourceEntry } from '../config/source.js';
import { fieldsIn, hasField } from '../config/source-fields.js';

export type EntryContent = Pick<SourceEntry, 'json' | 'fields'>;

/** This many of the newest entries are searched for a field that the next entries lack. */
export const SAMPLE_ENTRIES = 100;

export class FieldCheck {
  #unseenFields: readonly string[];

  constructor(channel: string) {
    this.#unseenFields = fieldsIn(channel);
  }

  /** `known`: names to suggest, besides the fields of the entries. @throws Error if no recent entry has a field that is needed */
  async check(
    entries: readonly EntryContent[],
    readNewest: () => Promise<readonly EntryContent[]>,
    known: readonly string[] = [],
  ): Promise<void> {
    // `hasField` is undefined for an unreadable entry, which says nothing about the option
    const missingField = (): string | undefined =>
      this.#unseenFields.find((field) => entries.some((entry) => hasField(entry, field) === false));
    this.#markSeenFields(entries);
    if (missingField() === undefined) return;
    this.#markSeenFields(await readNewest());
    const field = missingField();
    if (field === undefined) return;
    const entry = entries.find((one) => hasField(one, field) === false)!;
    const names = [...known, ...Object.keys({ ...entry.fields, ...dataOf(entry) })];
    throw new Error(`the channel needs {${field}}, which no recent entry has${suggestion(field, names)}`);
  }

  #markSeenFields(entries: readonly EntryContent[]): void {
    this.#unseenFields = this.#unseenFields.filter((field) => !entries.some((entry) => hasField(entry, field)));
  }
}

function dataOf({ json }: EntryContent): object {
  const data: unknown = JSON.parse(typeof json === 'string' ? json : new TextDecoder().decode(json));
  return typeof data === 'object' && !Array.isArray(data) ? { ...data } : {};
}
