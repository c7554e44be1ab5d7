/**
 * The position of a reader of a pattern. The reader gets the entries of all channels in the order of their stamps, so one
 * place in that order says how far it has read (docs/design/patterns.md). As text it is `m~<stamp>.<rank>` in base 36,
 * or `m~<stamp>` after all entries with that stamp. `~<via>` may follow.
 */
import { HalodError } from '../../base/errors.js';

export interface PatternPlace {
  readonly stamp: number;
  /** Orders the entries that have the same stamp. It is usually their slot. */
  readonly rank: number;
  /**
   * Usually absent. It holds the reader's horizon or epoch (`horizonOf`), the name of a stream (`streamOf`), or both in
   * this order.
   */
  readonly via?: string | undefined;
}

const RANK_MAX = 0xf_ffff;

/** A horizon has exactly 11 digits. The name of a stream has 13 to 21 characters. */
const HORIZON = /^[0-9a-z]{11}(?=$|.{13})/;
const POSITION = /^m~([0-9a-z]{1,11})(?:\.([0-9a-z]{1,4}))?(?:~([\w-]{1,32}))?$/;

/** The place after all entries with this stamp. */
export function placeAfter(stamp: number): PatternPlace {
  return { stamp, rank: RANK_MAX };
}

export function comparePlaces(a: PatternPlace, b: PatternPlace): number {
  return a.stamp - b.stamp || a.rank - b.rank;
}

/** If the reader is still owed a gap for entries before this place: the name of the stream that will deliver the gap. */
export function streamOf({ via }: PatternPlace): string | undefined {
  return via?.replace(HORIZON, '') || undefined;
}

/** Removes the stream's name from a position, and keeps its horizon or epoch. */
export function withoutStream({ stamp, rank, via }: PatternPlace): PatternPlace {
  return { stamp, rank, via: HORIZON.exec(via ?? '')?.[0] };
}

/**
 * The reader's horizon, or 0 if it has none. The reader gets the late entries that were known by this stamp at their
 * original places (core/features/patterns/late-places.ts).
 */
export function horizonOf({ via }: PatternPlace): number {
  return via === undefined ? 0 : Number.parseInt(HORIZON.exec(via)?.[0] ?? '0', 36);
}

export function withHorizon<P extends PatternPlace>(place: P, horizon: number): P {
  return place.stamp > horizon ? place : withEpoch(place, horizon);
}

/** An epoch is written as a horizon that the reader has passed. */
export function withEpoch<P extends PatternPlace>(place: P, stamp: number): P {
  return { ...place, via: stamp.toString(36).padStart(11, '0') + (streamOf(place) ?? '') };
}

export function formatPlace({ stamp, rank, via }: PatternPlace): string {
  const place = rank === RANK_MAX ? stamp.toString(36) : `${stamp.toString(36)}.${rank.toString(36)}`;
  return via === undefined ? `m~${place}` : `m~${place}~${via}`;
}

/** @throws HalodError `bad-position` */
export function parsePlace(position: string): PatternPlace {
  const [, stamp = '', rank, via] = POSITION.exec(position) ?? [];
  const place = { stamp: Number.parseInt(stamp, 36), rank: rank === undefined ? RANK_MAX : Number.parseInt(rank, 36) };
  if (Number.isSafeInteger(place.stamp) && place.stamp > 0 && place.rank <= RANK_MAX) return { ...place, via };
  if (/\s/.test(position)) throw new HalodError('bad-position', 'the position has a space or a newline');
  if (/^m~/.test(position)) throw new HalodError('bad-position', 'the position was not written by halod');
  const advice = 'a pattern is read from `now`, `start` or a position of a pattern, which begins with m~';
  throw new HalodError('bad-position', advice);
}
