/** Tests the model itself: if an acknowledged write is erased from a right history, a rule must fire or the manual must allow it. */
import { edits } from './channel-model.js';
import { Excused, type LossExcuse, type LossPlace } from './excuses.js';
import { describeWrite, type ReaderRecord, type Settings, UserHistory, type Write } from './history.js';
import { judge } from './rules.js';

/** A message is erased from the history or from its subscribers, a key from the state, and a job from its group. */
export interface Erasure {
  readonly write: Write;
  readonly place: LossPlace;
}

export const PLACES: readonly LossPlace[] = ['history', 'subscriber', 'state', 'group'];

/** The beginning of each excuse's row in the list of losses in docs/guarantees.md. */
export const LISTED_AS: Readonly<Partial<Record<LossExcuse, string>>> = {
  retention: 'A channel exceeds its [retention]',
  'key-age': 'A channel exceeds its [retention]',
  eviction: '`--history-memory` is full',
  'group-full': "A group with `whenFull: 'drop'` exceeds",
  'forgotten-unread': 'A subscriber is away for over a day',
  'reused-id': 'You give a new message an `id` that the channel remembers',
  'group-created-again': 'You [restore a backup]',
};

/** In these cases nothing is lost, because a user has removed the write, or a subscriber was not promised to get it. */
function isNoLoss(excuse: LossExcuse, place: LossPlace): boolean {
  if (excuse === 'reader-got-gap' || excuse === 'reader-left') return place === 'subscriber';
  return excuse === 'deleted' || excuse === 'edited-again' || excuse === 'holder-away';
}

/** The acknowledged writes that were seen in this place. */
export function erasuresIn({ writes, reads, readings }: UserHistory, place: LossPlace): Erasure[] {
  const readers = readings.filter((reading) => placeOf(reading) === place);
  const wasSeen = ({ text, calledAt }: Write): boolean =>
    reads.some(({ kind, texts }) => kind === place && texts.includes(text)) ||
    readers.some(
      ({ subscribedAt, events }) =>
        subscribedAt < calledAt && events.some((event) => event.type === 'message' && event.text === text),
    );
  return writes
    .filter(({ kind, outcome }) => outcome === 'stored' && (place !== 'history' || kind === 'publish'))
    .filter(wasSeen)
    .map((write) => ({ write, place }));
}

/**
 * Judges the history without the write. Returns `noticed` if a rule fires, and otherwise the excuse that allows the loss.
 * Throws if there is neither, because the model then has a blind spot.
 */
export function judgeErasure(history: UserHistory, settings: Settings, erasure: Erasure): 'noticed' | LossExcuse {
  const { write, place } = erasure;
  const excused = new Excused();
  if (judge(without(history, erasure), settings, excused).length > 0) return 'noticed';
  const excuses = excused.losses
    .filter((loss) => loss.place === place && loss.write.text === write.text)
    .map(({ excuse }) => excuse);
  const allowing = excuses.find((excuse) => excuse in LISTED_AS || isNoLoss(excuse, place));
  if (allowing !== undefined) return allowing;
  throw new Error(
    `no rule notices that the ${place} lacks ${describeWrite(write)}; excuses: [${[...new Set(excuses)]}]`,
  );
}

function without(history: UserHistory, { write, place }: Erasure): UserHistory {
  // another value would stand in for a key, and an edit for a message in the history
  const standsIn = (other: Write): boolean =>
    other.channel === write.channel && (place === 'state' ? other.key === write.key : edits(other, write));
  const unread = new Set([write, ...history.writes.filter(standsIn)].map(({ text }) => text));
  const reads = history.reads.map((read) =>
    read.kind === place ? { ...read, texts: read.texts.filter((text) => !unread.has(text)) } : read,
  );
  const readings = history.readings.map((reading) =>
    placeOf(reading) === place
      ? { ...reading, events: reading.events.filter((event) => event.type !== 'message' || event.text !== write.text) }
      : reading,
  );
  return Object.assign(new UserHistory(), history, { reads, readings });
}

function placeOf({ by }: ReaderRecord): LossPlace {
  return by === 'group' ? 'group' : 'subscriber';
}
