/**
 * The optional fields of a message. Each travels in the entry under its tag (entry/entry-bytes.ts), and readers get it under its name.
 * A value is stored as text of at most 255 bytes, and `parse` restores the value: `String`, `Number`, or `Boolean` for a flag.
 */

/** Tags are 1 to 127. They are on disk, so never reuse one. */
export const TAGGED_FIELDS = [
  { tag: 1, name: 'key', parse: String },
  { tag: 2, name: 'replaces', parse: String },
  { tag: 3, name: 'while', parse: String },
  { tag: 4, name: 'ifAbsent', parse: Boolean },
  // only on a message that history shows in its edited form: the time of the edit
  { tag: 5, name: 'edited', parse: Number },
  // A version orders the values of a key, and this field overrides the entry's own. An edited message has the version of
  // its edit. If the owner removes, hides or restores a value, the entry has the version just after it (`versionAfter`).
  { tag: 6, name: 'version', parse: String },
  // the owner has republished a value or an edit, and this is the id of the original message
  { tag: 7, name: 'repeats', parse: String },
  // the entry keeps the value of a key whose user is absent, but readers get it as a removal
  { tag: 8, name: 'hidden', parse: Boolean },
  // only for nodes: what the owner knew when it settled a dispute (core/log/storage/keys/settlements.ts)
  { tag: 9, name: 'settles', parse: String },
] as const;

export type TaggedFields = {
  readonly [Field in (typeof TAGGED_FIELDS)[number] as Field['name']]?: ReturnType<Field['parse']> | undefined;
};

/** Only the tagged fields that the message has; null if it has none, which is the usual case. A flag that is false counts as absent. */
export function taggedFieldsOf(message: TaggedFields): TaggedFields | null {
  // a fast path that must name every field, because the loop below is too slow to run for each message
  const { key, replaces, ifAbsent, edited, version, repeats, hidden, settles } = message;
  if ((key ?? replaces ?? message.while ?? ifAbsent ?? edited ?? version ?? repeats ?? hidden ?? settles) === undefined)
    return null;
  let fields: Record<string, unknown> | null = null;
  for (const { name } of TAGGED_FIELDS) {
    const value: unknown = message[name];
    if (value === undefined || value === false) continue;
    fields ??= {};
    fields[name] = value;
  }
  return fields;
}
