/** Decides at the owner whether a message may set a key, or edit or delete another message. Each `refusalOf…` returns null if it may. */

import { idOfTarget, targetOf } from '../../../wire/entry/deletion.js';
import { ANONYMOUS, type AppendResult, type Entry } from '../../../wire/entry/entry.js';
import { lengthOf } from '../../../wire/entry/entry-head.js';
import type { EntryReader } from '../../../wire/entry/entry-reader.js';
import { refusal } from '../append.js';
import type { Channel } from '../storage/channel.js';
import { findMessage, idEditedBy } from '../storage/edits.js';
import { editOf } from '../storage/entries.js';
import { growthOf, isShown } from '../storage/keys/keys.js';
import { entryOfValue } from '../storage/keys/values.js';
import type { ChannelStore } from '../storage/store.js';

export const KEY_EXISTS = refusal('exists');
const MAY_HAVE_LOST = refusal('unknown', 'the key has changed, and it is no longer known whether this message got it');
const MEMORY_FULL = refusal(
  'keys-full',
  'keys take half of --history-memory on the owner; remove some, or raise it (in createNode: historyMemory)',
);
const FULL_ELSEWHERE = refusal(
  'keys-full',
  'keys take most of --history-memory on another node, or all that waiting jobs leave; remove some, or raise it there (in createNode: historyMemory)',
);
const NEEDED_FOR_WORK = refusal(
  'keys-full',
  'waiting jobs and dead letters need the rest of --history-memory on the owner; run them, or raise it (in createNode: historyMemory)',
);
const SHARE_USED = refusal(
  'keys-full',
  'the memory for keys is nearly full, and this user may take no more of it; remove or shrink some, or raise --history-memory (in createNode: historyMemory)',
);
const NEEDS_USER = refusal(
  'bad-request',
  "`while: 'connected'` needs a user: a client must log in, and an app names one with `as`",
);
const NOT_OWN = refusal('forbidden', 'only its sender may edit a message; an app names the sender with `as`');
const NO_MESSAGE = refusal('not-found', 'the history of the channel has no message with the id in `replaces`');
const WAS_DELETED = refusal('deleted', 'the message to edit was deleted');
const SEVERAL_SENDERS = refusal(
  'bad-request',
  'several senders have a message with this id, so nothing was deleted; name the user whose message to delete with `as`',
);
const NOT_EDITABLE = refusal('bad-request', 'a message with a key is not edited; set the key again');

export function refusalOfKey(store: ChannelStore, key: string, entry: Entry): AppendResult | null {
  const isFromApp = entry.user === '';
  if (entry.while !== undefined && (isFromApp || entry.user === ANONYMOUS)) return NEEDS_USER;
  const { keys } = store;
  const channelKeys = keys.of(entry.channel);
  const hasValue = isShown(channelKeys?.newestOf(key));
  if (entry.ifAbsent && hasValue && !isCurrentValue(store, entry)) return KEY_EXISTS;
  const isRemoval = entry.data === 'null';
  if (isRemoval) return null;
  const limit = keys.limitsOf(entry.channel).keys;
  if (!hasValue && (channelKeys?.count ?? 0) >= limit)
    return refusal(
      'keys-full',
      `the channel has ${limit} keys, as many as --keys allows; remove one, or raise it (in createNode: keys)`,
    );
  const growth = growthOf(channelKeys, key, lengthOf(entry));
  if (growth <= 0 || keys.budget.admits(entry.user, growth)) return null;
  if (keys.budget.isNeededForWork) return NEEDED_FOR_WORK;
  if (keys.budget.isFullElsewhere) return FULL_ELSEWHERE;
  return isFromApp ? MEMORY_FULL : SHARE_USED;
}

/**
 * Judges a duplicate of a claim (a publish with `ifAbsent`) whose entry retention has removed; null means success. If
 * the channel has had several owners, a rival claim may have won, so success needs proof that this one did. `isRetry`:
 * the duplicate may be another attempt of the same call, rather than a new call that reuses the id.
 */
export function refusalOfRemovedClaim(
  store: ChannelStore,
  channel: Channel,
  claim: Entry,
  isRetry: boolean,
): AppendResult | null {
  const hadOneOwner = channel.parts.length === 1;
  if (hadOneOwner || store.deduplicator.isKnownWinner(channel, claim)) return null;
  if (isCurrentValue(store, claim)) return null;
  if (isRetry) return MAY_HAVE_LOST;
  // an app may repeat an id long after it got the key and removed it again
  return isShown(store.keys.of(channel.name)?.newestOf(claim.key!)) ? KEY_EXISTS : null;
}

/** Whether an earlier attempt of this claim is the newest entry of its key. */
function isCurrentValue(store: ChannelStore, claim: Entry): boolean {
  const keys = store.keys.of(claim.channel);
  const newest = keys?.newestOf(claim.key!);
  const value = newest && entryOfValue(store, keys!, newest);
  // `deletedAs` is the id of the original message, even if an owner has republished the value
  return value?.deletedAs === claim.id && value.isOfUser(claim.user);
}

export function refusalOfEdit(store: ChannelStore, id: string, { channel: name, user }: Entry): AppendResult | null {
  // anonymous clients cannot be told apart, so none of them can prove that it sent the message
  if (user === ANONYMOUS) return NOT_OWN;
  const channel = store.channel(name);
  if (channel === undefined) return NO_MESSAGE;
  const address = findMessage(store, channel, id, user);
  if (address === undefined) {
    if (findMessage(store, channel, id) !== undefined) return NOT_OWN;
    const edited = idEditedBy(store, channel, id) ?? id;
    return edited === id ? NO_MESSAGE : refusal('not-found', `this is the id of an edit; edit its message, ${edited}`);
  }
  const message = store.entryAt(channel, address);
  if (message.isErased) return WAS_DELETED;
  return message.tagged?.key === undefined ? null : NOT_EDITABLE;
}

/** Refuses a deletion that could mean the messages of several senders, or that names an edit instead of the edited message. */
export function refusalOfDeletion(store: ChannelStore, deletion: Entry): AppendResult | null {
  const channel = store.channel(deletion.channel);
  const target = targetOf(deletion);
  if (typeof target !== 'string') return null;
  const id = idOfTarget(target);
  if (deletion.user === '' && sendersOf(store, deletion.channel, id).size > 1) return SEVERAL_SENDERS;
  if (!channel?.hasEdits || findMessage(store, channel, id) !== undefined) return null;
  const edited = idEditedBy(store, channel, id);
  if (edited === undefined || edited === id) return null;
  return refusal('bad-request', `this is the id of an edit; delete its message, ${edited}, or edit that again`);
}

/** The senders of the messages and values with this id that are not deleted. Readers cannot tell visitors from the app, so both are ''. */
function sendersOf(store: ChannelStore, name: string, id: string): Set<string> {
  const senders = new Set<string>();
  const add = (entry: EntryReader): void => {
    if (entry.isErased || entry.isDeletion || entry.deletedAs !== id) return;
    senders.add(entry.user === ANONYMOUS ? '' : entry.user);
  };
  const channel = store.channel(name);
  for (const address of channel ? store.entries.candidates(channel, [id, editOf(id)]) : [])
    add(store.entryAt(channel!, address));
  for (const kept of store.keys.of(name)?.keptWithId(id) ?? []) add(store.keys.read(kept));
  return senders;
}
