/** On the owner: lists the selected channels of this node that have keys, for questions.ts. */

import type { PatternMessageOf } from '../../../wire/peer/patterns.js';
import type { Channels } from '../../log/channels.js';
import { COST, type Work } from '../../runtime/slices.js';
import type { NoteParts } from './parts.js';
import type { PatternReply } from './requests.js';
import { Selection } from './selection.js';

const NAMES_PER_ANSWER = 100;
const SLOTS_PER_STEP = 256;

export function* answerList(
  { channels, placement, slices }: Pick<NoteParts, 'channels' | 'placement' | 'slices'>,
  { iteration, choice, fromSlot }: PatternMessageOf<'pattern-list'>,
  reply: PatternReply,
): Work {
  const canAnswer = (): boolean => iteration === placement.table.iteration && channels.areAllReadable(slices.now);
  if (!canAnswer()) return reply.refuse();
  const found = yield* listWithKeys(channels, new Selection(choice), fromSlot);
  if (canAnswer()) reply.send({ type: 'pattern-names', ...found });
  else reply.refuse();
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
