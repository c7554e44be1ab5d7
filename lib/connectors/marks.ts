/**
 * How all sources tell whether a queue still has the history that they have read.
 *
 * An id or offset proves nothing, because a server reuses it after a failover or a restore. So a position includes
 * marks. A mark is the id or offset of an entry that was read, with a fingerprint of its content. The newest entries
 * all have one, and older ones ever more sparsely. The history is the same as far as the queue still has those entries.
 * Where it has different ones, it has forked, and reading continues after the last mark before the fork.
 */
import { crc32 } from 'node:zlib';

export interface Mark {
  /** The entry was the n-th that was read, counting from 1. */
  readonly n: number;
  /** The entry's id or offset. */
  readonly place: string;
  readonly fingerprint: string;
}

/**
 * `same`: the queue has the marked entry. `gone`: it has nothing there, which a clean-up explains. `other`: it has a different entry, or
 * nothing although no clean-up could have removed it.
 */
export type MarkFinding = 'same' | 'gone' | 'other';

export interface Fork {
  readonly validMarks: Marks;
  /** The fork lies after this mark, the last valid one, and before the mark `firstInvalid`. */
  readonly after: Mark | undefined;
  readonly firstInvalid: Mark;
  /** How many entries were read between those two marks. They may be on either side of the fork. */
  readonly unsure: number;
}

/**
 * Each of the newest 128 entries has a mark. Older marks are up to an eighth of their age apart, where the age is the
 * number of entries read since. For example, 8,000 entries back there is a mark about every 1,000 entries.
 */
const DENSE_MARKS = 128;
const AGE_PER_STEP = 8;
/** The marks are thinned out when there are this many. */
const MARKS_MAX = 768;
export const MARKS_BYTES_MAX = 3_500;
/** If the queue still has this many newest entries, the older marks are not looked up. */
const FIRST_LOOKUP_MARKS = 8;
/** Places are prefix-compressed: the length of the prefix shared with the previous place is one digit in this base. */
const RADIX = 36;

export function fingerprintOf(parts: readonly (string | Uint8Array)[]): string {
  return parts.reduce((sum: number, part) => (part.length === 0 ? sum : crc32(part, sum)), 0).toString(RADIX);
}

/** The distances from the newest entry at which marks are kept, up to `ageMax`. */
export function* agesOfMarks(ageMax: number): Generator<number> {
  for (let age = 0; age <= ageMax; age += Math.floor(stepAt(age, DENSE_MARKS))) yield age;
}

/** The report of a fork for operators. `repeated`: an upper bound for the entries that are delivered again. */
export function reportOfFork(queue: string, resumesAfter: string | undefined, repeated: number): string {
  const where = resumesAfter === undefined ? 'is read from its beginning' : `is read on after ${resumesAfter}`;
  const risk = repeated > 0 ? `, and up to ${repeated} may be repeated` : '';
  return `${queue} has gone back in its history, as after a failover or a restore, and ${where}; any entries that it lost before they were read are gone${risk}`;
}

/** Immutable. Successive instances share one list, so that adding a mark costs no copy. */
export class Marks {
  readonly #list: Mark[];
  readonly #length: number;
  readonly #entriesRead: number;
  #cachedText: { readonly bytesMax: number; readonly text: string } | undefined;

  /** `count`: how many entries were read without marks. Pass 1 if there were some, but their number is unknown. */
  static empty(count = 0): Marks {
    return new Marks([], count);
  }

  /** Accepts both forms, because a stored position has the text (see `wordOf`), and one in memory has the instance. */
  static from(saved: Marks | string): Marks {
    if (saved instanceof Marks) return saved;
    const [count, ...words] = saved.split(' ');
    let last = { n: 0, place: '', fingerprint: '' };
    const list = words.map((word) => {
      const [rest, fingerprint, step = 1] = word.slice(1).split(',');
      const place = last.place.slice(0, Number.parseInt(word[0]!, RADIX)) + rest;
      last = { n: last.n + Number(step), place, fingerprint: fingerprint! };
      return last;
    });
    return new Marks(list, Number(count));
  }

  private constructor(list: Mark[], count: number) {
    this.#list = list;
    this.#length = list.length;
    this.#entriesRead = count;
  }

  /** Oldest first. */
  get all(): Mark[] {
    return this.#list.slice(0, this.#length);
  }

  get newest(): Mark | undefined {
    return this.#list[this.#length - 1];
  }

  /** `step`: how many entries were read since the last mark, this one included. */
  with(place: string, fingerprint: string, step = 1): Marks {
    const canAppendInPlace = this.#list.length === this.#length && this.#length < MARKS_MAX;
    const list = canAppendInPlace ? this.#list : thinned(this.all, DENSE_MARKS);
    list.push({ n: this.#entriesRead + step, place, fingerprint });
    return new Marks(list, this.#entriesRead + step);
  }

  /**
   * Returns null if the history is the same. An entry may have been edited, or may equal a lost one by chance, so the
   * fork is placed where the fewest findings contradict it.
   */
  async findFork(look: (marks: readonly Mark[]) => Promise<readonly MarkFinding[]>): Promise<Fork | null> {
    const { all } = this;
    let findings = all.length === 0 ? [] : await look(all.slice(-FIRST_LOOKUP_MARKS));
    if (findings.includes('same') && !findings.includes('other')) return null;
    if (all.length > FIRST_LOOKUP_MARKS) findings = await look(all);
    let at = all.length;
    // the score of a fork before mark i: how many marks from i on confirm it, minus how many contradict it
    for (let i = all.length - 1, score = 0, best = 0; i >= 0; i--) {
      score += { other: 1, gone: 0, same: -1 }[findings[i]!];
      if (findings[i] === 'other' && score > 0 && score >= best) [at, best] = [i, score];
    }
    const [lastValid, firstInvalid] = [all[at - 1], all[at]];
    if (firstInvalid === undefined) return null;
    const unsure = firstInvalid.n - (lastValid?.n ?? 0) - 1;
    return { validMarks: new Marks(all.slice(0, at), firstInvalid.n - 1), after: lastValid, firstInvalid, unsure };
  }

  /** Serializes the marks. Leaves out as many as needed to fit into `bytesMax`, but never the newest. */
  toText(bytesMax: number): string {
    if (this.#cachedText?.bytesMax === bytesMax) return this.#cachedText.text;
    for (let list = this.all, dense = DENSE_MARKS; ; dense /= 2) {
      const canThin = list.length > 2 || dense >= 1;
      list = canThin ? thinned(list, dense) : list.slice(-1);
      const text = [this.#entriesRead, ...list.map((mark, i) => wordOf(mark, list[i - 1]))].join(' ');
      this.#cachedText = { bytesMax, text };
      if (text.length <= bytesMax || list.length <= 1) return text;
    }
  }

  toJSON(): string {
    return this.toText(MARKS_BYTES_MAX);
  }
}

/** How many entries apart marks may be at this age, if the newest `dense` entries all have one. */
function stepAt(age: number, dense: number): number {
  return age < dense ? 1 : (age * DENSE_MARKS) / (AGE_PER_STEP * dense);
}

/** Keeps the newest and the oldest mark, and as few between them as `stepAt` allows. */
function thinned(list: readonly Mark[], dense: number): Mark[] {
  const kept = list.slice(-1);
  for (let i = list.length - 2; i >= 0; i--) {
    const age = kept[0]!.n - list[i]!.n;
    // a mark stays if its neighbours would be too far apart without it
    if (i === 0 || kept.at(-1)!.n - list[i - 1]!.n > stepAt(age, dense)) kept.push(list[i]!);
  }
  return kept.reverse();
}

/** A mark as text: `<length of shared prefix><rest of place>,<fingerprint>[,<entries since the last mark>]`. */
function wordOf({ n, place, fingerprint }: Mark, last: Mark | undefined): string {
  let shared = 0;
  while (shared < Math.min(place.length, RADIX - 1) && place[shared] === last?.place[shared]) shared++;
  const step = n - (last?.n ?? 0);
  return `${shared.toString(RADIX)}${place.slice(shared)},${fingerprint}${step === 1 ? '' : `,${step}`}`;
}
