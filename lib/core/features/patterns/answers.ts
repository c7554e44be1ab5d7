/** On the owner: lists the selected channels of this node that have keys, with their values, for questions.ts. */

import { LIMITS } from '../../../base/limits.js';
import { entryItem, type PatternItem } from '../../../wire/peer/pattern-items.js';
import type { PatternMessageOf } from '../../../wire/peer/patterns.js';
import type { LocalReads } from '../../delivery/history/local-reads.js';
import { statePage } from '../../delivery/history/state-pages.js';
import type { Keys } from '../../log/storage/keys/keys.js';
import { COST, type Work } from '../../runtime/slices.js';
import type { NoteParts } from './parts.js';
import type { PatternReply } from './requests.js';
import { Selection } from './selection.js';

/** An answer ends with the slot in which this many channels are reached that must be read by themselves. */
const NAMES_PER_ANSWER = 100;
/** A channel counts as at least this, which limits the channels of a page, since the app may be asked about each. */
const CHANNEL_BYTES_MIN = 512;
const SLOTS_PER_STEP = 256;

export interface AnswerParts extends Pick<NoteParts, 'channels' | 'placement' | 'slices'> {
  readonly localReads: Pick<LocalReads, 'deliveryCheck'>;
}

export function* answerList(parts: AnswerParts, request: PatternMessageOf<'pattern-list'>, reply: PatternReply): Work {
  const { channels, placement, slices } = parts;
  const canAnswer = (): boolean =>
    request.iteration === placement.table.iteration && channels.areAllReadable(slices.now);
  if (!canAnswer()) return reply.refuse();
  const found = yield* listWithKeys(parts, request);
  if (canAnswer()) reply.send({ type: 'pattern-names', ...found });
  else reply.refuse();
}

function* listWithKeys(parts: AnswerParts, { choice, fromSlot, bytes }: PatternMessageOf<'pattern-list'>) {
  const { channels } = parts;
  const selection = new Selection(choice);
  const names: string[] = [];
  const values: PatternItem[] = [];
  // The answer ends with the slot in which its share of the page is used up. A slot that is larger than a page has only
  // names for the rest of its channels.
  let [shareLeft, valueBytes] = [bytes ?? Number.POSITIVE_INFINITY, 0];
  const isFull = (): boolean => names.length >= NAMES_PER_ANSWER || shareLeft <= 0;
  let slot = fromSlot;
  for (; slot < channels.store.options.slots && (slot === fromSlot || !isFull()); slot++) {
    if (slot % SLOTS_PER_STEP === 0) yield SLOTS_PER_STEP * COST.glance;
    if (!channels.serves(slot)) continue;
    const ofSlot = [...channels.store.keys.inSlot(slot)];
    for (const keys of ofSlot) {
      if (keys.count === 0 || !selection.includes(keys.channel)) continue;
      const state = bytes !== undefined && valueBytes < LIMITS.statePageBytes ? wholeStateOf(parts, keys) : null;
      const stateBytes = state?.reduce((sum, { length }) => sum + length, 0);
      if (state === null) names.push(keys.channel);
      else values.push(...state);
      valueBytes += stateBytes ?? 0;
      // a channel that is read by itself fills the reader's page too, which would then have no room for further values
      shareLeft -= Math.max(stateBytes ?? keys.reservedBytes, CHANNEL_BYTES_MIN);
      yield COST.update + (state?.length ?? 0) * COST.item;
    }
    if (ofSlot.length > 0) yield ofSlot.length * COST.check;
  }
  return { names, toSlot: slot, ...(values.length > 0 && { values }) };
}

/** Null if the state has several pages, or if a read must wait for entries whose publishers may have been answered. */
function wholeStateOf({ channels, localReads }: AnswerParts, { channel, slot, count }: Keys): PatternItem[] | null {
  if (count > LIMITS.statePageKeys || !channels.isReadable(channel) || localReads.deliveryCheck(channel) !== null)
    return null;
  const page = statePage(channels.store, channel, '');
  return page?.complete ? page.entries.map((entry) => entryItem(0, slot, channel, entry)) : null;
}
