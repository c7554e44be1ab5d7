/** On the owner: answers the questions of questions.ts about the selected channels of this node. */

import type { PatternMessageOf } from '../../../wire/peer/patterns.js';
import type { PatternPlace } from '../../../wire/position/pattern-position.js';
import type { Channels } from '../../log/channels.js';
import type { Channel } from '../../log/storage/channel.js';
import { COST, type Work } from '../../runtime/slices.js';
import { visitChannels } from './backlog.js';
import { isWork } from './items.js';
import type { NoteParts } from './parts.js';
import type { PatternReply } from './requests.js';
import { Selection } from './selection.js';

const NAMES_PER_ANSWER = 100;
const ENTRIES_PER_STEP = 256;
const SLOTS_PER_STEP = 256;

export function* answerQuestion(
  { channels, placement, slices }: Pick<NoteParts, 'channels' | 'placement' | 'slices'>,
  question: PatternMessageOf<'pattern-count' | 'pattern-list'>,
  reply: PatternReply,
): Work {
  const canAnswer = (): boolean =>
    question.iteration === placement.table.iteration && channels.areAllReadable(slices.now);
  if (!canAnswer()) return reply.refuse();
  const selection = new Selection(question.choice);
  const answer =
    question.type === 'pattern-count'
      ? ({ type: 'pattern-number', count: yield* countWork(channels, selection, question.after) } as const)
      : ({ type: 'pattern-names', ...(yield* listWithKeys(channels, selection, question.fromSlot)) } as const);
  if (canAnswer()) reply.send(answer);
  else reply.refuse();
}

/** Counts the messages after the given place, leaving out those that workers do not receive. */
function* countWork(
  { store }: Channels,
  selection: Selection,
  { stamp, rank }: PatternPlace,
): Generator<number, number> {
  const found: Channel[] = [];
  yield* visitChannels(store, selection, stamp - 1, (channel) => found.push(channel));
  let count = 0;
  for (const channel of found) {
    // equal stamps are ordered by slot
    let from = channel.slot.number > rank ? stamp : stamp + 1;
    for (let hasMore = true; hasMore;) {
      // look the index up again in each step, because retention may have trimmed the channel meanwhile
      const first = store.entries.indexOfStamp(channel, from);
      const end = Math.min(channel.length, first + ENTRIES_PER_STEP);
      for (let i = first; i < end; i++) {
        const entry = store.entryAt(channel, channel.at(i)!);
        if (isWork(entry) && !entry.isErased && !entry.isDuplicate) count++;
        from = entry.stamp + 1;
      }
      hasMore = end < channel.length;
      yield COST.check + (end - first) * COST.glance;
    }
  }
  return count;
}

function* listWithKeys(
  channels: Channels,
  selection: Selection,
  fromSlot: number,
): Generator<number, { names: string[]; toSlot: number }> {
  const names: string[] = [];
  let slot = fromSlot;
  for (; slot < channels.store.options.slots && names.length < NAMES_PER_ANSWER; slot++) {
    if (slot % SLOTS_PER_STEP === 0) yield SLOTS_PER_STEP * COST.glance;
    if (!channels.serves(slot)) continue;
    const ofSlot = [...channels.store.keys.inSlot(slot)];
    for (const { channel, count } of ofSlot) if (count > 0 && selection.includes(channel)) names.push(channel);
    if (ofSlot.length > 0) yield ofSlot.length * COST.check;
  }
  return { names, toSlot: slot };
}
