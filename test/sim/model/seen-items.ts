/** Turns what a pattern or a group gets into events of each channel, like those of a subscription. */
import type { WireMessage } from '../../../lib/wire/messages.js';
import { NEVER, type ReaderEvent, type ReaderRecord, textsIn } from './history.js';

type WithoutTime<E> = E extends unknown ? Omit<E, 'at'> : never;

/** A message or a gap. The `channel` of a gap for all channels is ''. */
export interface SeenItem {
  readonly channel: string;
  readonly position: string;
  readonly events: readonly WithoutTime<ReaderEvent>[];
}

export const gapOf = (channel: string, reason: string): SeenItem['events'] => [
  { type: 'gap', reason, isOfAll: channel === '' },
];

/** What a reader makes of a message. As in the library, a value that a node publishes again only changes the state. */
export function eventsOf(message: WireMessage): SeenItem['events'] {
  if (message.delete) return [{ type: 'deleted', id: message.data as string | null, user: message.user }];
  const texts = message.repeats === undefined ? textsIn(message.data) : [];
  return texts.map((text) => ({ type: 'message', text, id: message.id }));
}

export function newReadings(
  reader: Pick<ReaderRecord, 'user' | 'by' | 'refuses' | 'delayMs'>,
  channels: readonly string[],
  calledAt: number,
): ReaderRecord[] {
  const times = { calledAt, subscribedAt: NEVER, endedAt: NEVER };
  return channels.map((channel) => ({
    ...reader,
    channel,
    ...times,
    pauses: [],
    movedAt: [],
    crashedAt: [],
    events: [],
  }));
}

export function activate(readings: readonly ReaderRecord[], at: number): void {
  for (const reading of readings) reading.subscribedAt = Math.min(reading.subscribedAt, at);
}

export function record(
  readings: readonly ReaderRecord[],
  channel: string,
  events: SeenItem['events'],
  more: Pick<ReaderEvent, 'at' | 'currentAt' | 'lease'>,
): void {
  for (const reading of readings)
    if (channel === '' || channel === reading.channel)
      reading.events.push(...events.map((event) => ({ ...event, ...more })));
}
