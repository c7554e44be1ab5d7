/** The internal channels of groups. Each has a name that puts it into the slot of the jobs that it is about. */

import type { Slot } from '../../../../wire/ids.js';
import { SOURCE_PREFIX } from '../../../../wire/names.js';
import { hash32 } from '../../../../wire/slot.js';
import { SlotNames } from '../../../../wire/slot-names.js';

/** The entries of such a channel are records of progress (wire/peer/progress.ts), of any group. */
export const PROGRESS_PREFIX = `${SOURCE_PREFIX}progress `;
/** `<prefix><group> <lane> …`. 1.0.0 had one such channel for a whole group, named `<prefix><group>`. */
const RETRY_PREFIX = `${SOURCE_PREFIX}retry:`;
/** The channels of a slot agree in many bits of their usual hash. */
const LANE_SEED = 1;

/** The dead letters of `channel`, whose slot is `slot`, wait here to be run again. */
export function retryChannelOf(group: string, channel: string, slot: Slot, slots: number): string {
  return new SlotNames(`${RETRY_PREFIX}${group} ${laneOf(channel)} `, slots).of(slot);
}

export function isRetryChannel(channel: string): boolean {
  return channel.startsWith(RETRY_PREFIX);
}

export function groupOfRetryChannel(channel: string): string {
  return channel.slice(RETRY_PREFIX.length).split(' ')[0]!;
}

/** One worker at a time has a *lane*, which is a channel together with its retry channel. */
export function laneOf(channel: string): number {
  const lane = isRetryChannel(channel) ? channel.split(' ')[1] : undefined;
  return lane === undefined ? hash32(channel, LANE_SEED) : Number(lane);
}
