/**
 * Finds the edits of a message. An edit is an entry that names an earlier one by its id, and has the same user, because ids are
 * unique only for each user. Retention removes the message before its edits, so nothing of them has to be kept.
 */
import { type Entry, messageIdOf, shownFieldsOf } from '../../../wire/entry/entry.js';
import { bytesOf, NO_PLACE } from '../../../wire/entry/entry-bytes.js';
import { stampOf } from '../../../wire/entry/entry-head.js';
import { type EntryReader, readDelivered } from '../../../wire/entry/entry-reader.js';
import type { Channel } from './channel.js';
import { editOf } from './entries.js';
import { heldWrite, type StoredWrite } from './keys/values.js';
import type { ChannelStore } from './store.js';

/** The address of the message with this id, from this user or from any. */
export function findMessage(
  { entries }: ChannelStore,
  channel: Channel,
  id: string,
  user?: string,
): number | undefined {
  for (const address of entries.candidates(channel, [id], user)) {
    const entry = entries.at(address);
    if (entry.isDeletion || entry.isEdit || messageIdOf(entry) !== id) continue;
    if (user === undefined || entry.isOfUser(user)) return address;
  }
  return undefined;
}

/** If an edit has this id, the id of the message that it edits. */
export function idEditedBy({ entries }: ChannelStore, channel: Channel, id: string): string | undefined {
  for (const address of entries.candidates(channel, [id])) {
    const entry = entries.at(address);
    if (entry.isEdit && !entry.isErased && messageIdOf(entry) === id) return entry.tagged!.replaces;
  }
  return undefined;
}

/** The newest edit of the message that readers have received, if there is one. */
export function newestEdit(store: ChannelStore, channel: Channel, user: string, id: string): Entry | undefined {
  for (const address of store.entries.candidates(channel, [editOf(id)], user)) {
    if (!store.entries.isDelivered(channel, address)) continue;
    const entry = store.entryAt(channel, address);
    if (isEditOf(entry, user, id)) return entry.toEntry(entry.log, channel.name, '');
  }
  return undefined;
}

/** The edits of the message that are neither deleted nor duplicates, the last in the channel first. */
export function writesOfMessage(store: ChannelStore, channel: Channel, user: string, id: string): StoredWrite[] {
  const writes: StoredWrite[] = [];
  for (const address of store.entries.candidates(channel, [editOf(id)], user)) {
    if (isEditOf(store.entryAt(channel, address), user, id)) writes.push(heldWrite(store, address));
  }
  return writes;
}

function isEditOf(entry: EntryReader, user: string, id: string): boolean {
  return !entry.isErased && !entry.isDuplicate && entry.tagged?.replaces === id && entry.isOfUser(user);
}

/** The message in its own place, but with the data of its newest edit. */
export function withNewestEdit(store: ChannelStore, channel: Channel, message: Entry): Entry {
  const edit = message.kind === undefined ? newestEdit(store, channel, message.user, message.id) : undefined;
  if (edit === undefined || stampOf(edit) < stampOf(message)) return message;
  const fields = { ...message, data: edit.data, edited: edit.time, version: shownFieldsOf(edit)!.version! };
  const { logId: log, s, others } = message;
  return readDelivered(bytesOf(fields, { ...NO_PLACE, log, s, stamp: stampOf(message) }), channel.name, others);
}
