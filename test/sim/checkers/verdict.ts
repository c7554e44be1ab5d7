/** The result of the checkers: counts, and the details of the first few violations of each kind. */

/** Each kind of violation, and what it means. */
export const VIOLATIONS = {
  lost: 'acknowledged, but a reader that stayed got neither the message nor a gap',
  repeated: 'a reader got the same message twice',
  'repeated-in-place': 'a reader without the client library got a message twice over one connection, from two logs',
  'out-of-order': 'a reader got the messages of a publisher in another order than they were published',
  skipped: 'a reader got a later message of a publisher, but neither an earlier one nor a gap for it',
  invented: 'a reader got a message that was never published to that channel',
  altered: 'a reader got other data than was published',
  'refused-delivered': 'the publish was refused permanently, but a reader got the message',
  disagreed: 'not acknowledged, and one reader got it, but another one that stayed got neither the message nor a gap',
  'unjustified-gap': 'a gap over messages that retention had not removed',
  'position-back': "a reader's position in a log did not grow with a message",
  'entry-clash': 'two messages had the same entry in a log',
  'short-copies': 'an acknowledgement reported fewer copies than required, or more than there were',
  unread: 'like `unlisted`, but in the history that a node returned during the run',
  unlisted:
    'acknowledged, but missing in history at the end, although it is within the limits or an older message is there',
  misplaced: 'history lists a message after one that was published later',
  'listed-twice': 'history lists a message twice',
  undeleted: 'still in the history that a node returned after the deletion was acknowledged',
  'different-listings': 'at the end two nodes list different histories of a channel',
  'late-answer': 'the result of a publish came too late',
  unanswered: 'a publish never got a result, not even `unknown`',
} as const;

export type ViolationKind = keyof typeof VIOLATIONS;

export interface HistoryViolation {
  readonly kind: ViolationKind;
  readonly detail: string;
}

/** How many violations of each kind are kept with their details. */
const DETAILS_PER_KIND_MAX = 20;

export interface HistoryCounts {
  published: number;
  acknowledged: number;
  unknown: number;
  refused: number;
  /** Callbacks. */
  delivered: number;
  readers: number;
  gaps: number;
  /** Gaps that covered no missing message. They are allowed if retention removes messages. */
  spuriousGaps: number;
  /** Messages that readers without the client library got twice, from two logs. They are allowed, see docs/protocol.md. */
  repeatsWithoutLibrary: number;
  /** Messages that such readers got late, from another log, after a gap had covered them. They are allowed too. */
  lateWithoutLibrary: number;
  /** Messages that a reader did not get, but a gap covered. */
  gapped: number;
  /** The fewest copies that an acknowledgement reported. */
  copiesMin: number;
}

export class HistoryVerdict {
  readonly counts: HistoryCounts = {
    published: 0,
    acknowledged: 0,
    unknown: 0,
    refused: 0,
    delivered: 0,
    readers: 0,
    gaps: 0,
    spuriousGaps: 0,
    repeatsWithoutLibrary: 0,
    lateWithoutLibrary: 0,
    gapped: 0,
    copiesMin: Number.POSITIVE_INFINITY,
  };
  /** The first `DETAILS_PER_KIND_MAX` violations of each kind. */
  readonly violations: HistoryViolation[] = [];
  /** Kind → number of all its violations. */
  readonly byKind = new Map<ViolationKind, number>();

  get passed(): boolean {
    return this.byKind.size === 0;
  }

  count(kind: ViolationKind): number {
    return this.byKind.get(kind) ?? 0;
  }

  report(kind: ViolationKind, detail: string): void {
    const count = this.count(kind) + 1;
    this.byKind.set(kind, count);
    if (count <= DETAILS_PER_KIND_MAX) this.violations.push({ kind, detail });
  }
}
