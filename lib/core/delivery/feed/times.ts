/** How long feeds and their readers wait for the owner of a channel. */
export const FEED_TIMES = {
  /** First wait before a refused or lost feed is requested again. It doubles up to `retryMsMax`. */
  retryMs: 25,
  retryMsMax: 100,
  /** An `interest`, which asks the owner for a stream, is repeated if it is unanswered for this long. */
  answerMs: 2_000,
  /** How long a reader waits for the owner to get entries that the feed's live readers already have. */
  ownerBehindMs: 2_000,
  /** If a streamed entry was stored this long before a reader subscribed, that reader reads history instead, which shows deletions. */
  lateMs: 250,
  /** How long a reader's start is delayed while the owner lacks entries that the reader has. Less than `answerMs`. */
  startWaitMs: 1_500,
  /**
   * All feeds whose channel has moved ask the new owner within this time. Until then they miss messages that are not stored, and
   * the new owner would soon report their readers as absent (`settleMs` in presence/times.ts).
   */
  queueMs: 1_500,
  /** While an owner is busy, feeds of channels whose presence is not tracked wait up to this much longer. */
  queuePauseMs: 8_500,
} as const;
