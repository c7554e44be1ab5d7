/** The client's limits and timeouts, which docs/client-rules.md quotes. Shared timeouts are in base/timeouts.ts. */

/** The time of an event that is not scheduled. */
export const NEVER = Number.POSITIVE_INFINITY;

export interface PublishLimits {
  /** Maximum number of publishes in flight, over all channels. */
  readonly windowMax: number;
  /** Maximum number of publishes queued behind those in flight. */
  readonly queueMax: number;
  /** Maximum number of channels with a `PublishQueue`. Above it, idle queues are deleted. */
  readonly queuesMax: number;
  /** Whether large and ephemeral messages are sent only as fast as they are answered, because the uplink may be slow. */
  readonly isPaced?: boolean;
}

export const CLIENT_LIMITS = {
  // connecting
  /** After this many consecutive redirects, the node that sends the next one is asked to serve the client itself. */
  redirectsMax: 5,
  /** Backoff with full jitter: the wait is random × min(cap, base × 2^tries). */
  backoffBaseMs: 200,
  backoffCapMs: 10_000,
  /** When a connection that lasted this long is lost, the backoff starts again from its base. */
  stableMs: 5_000,
  /** Each time that opening a socket times out, the next timeout is 1.5 times as long, up to this. */
  openMsMax: 60_000,
  /** After a connection was closed for silence, this many times more pings may go unanswered, up to `pingsMax`. */
  pingsFactor: 6,
  pingsMax: 36,
  /** If the platform suspects a connection, and a ping is not answered within this time, a second one is opened. */
  probeMs: 400,
  /** A client that is relayed because its home node was unreachable tries that node again after 1 to 2 times this. */
  retryHomeMs: 10_000,
  /** Attempts with a new token before giving up. */
  tokenTriesMax: 3,
  /** The same if the token has only expired, as one from a cache may have, or if a proxy refused it. They take about a minute. */
  staleTokenTriesMax: 15,
  /**
   * From the second attempt on, wait this long plus the backoff. After a revocation, nodes also refuse tokens that were issued
   * later in the same second, because tokens state their time in whole seconds.
   */
  tokenRetryMs: 1_000,
  /** If `getToken` has not answered after this time, it is called again. */
  getTokenMs: 10_000,

  // reading
  /** Publishers remembered for each channel, to recognise duplicates. The least recently active one is evicted first. */
  publishersPerChannel: 2_048,
  /** Ids remembered for each channel, of messages whose publishers chose the id. */
  idsPerChannel: 1_024,
  /** Versions remembered for each subscription, of edited messages. */
  versionsMax: 16_384,
  /** Ids remembered of this client's messages with `echo: false`. It exceeds the number of publishes that can be unanswered. */
  unechoedMax: 20_000,
  /** Attempts to get a message that is missing in a publisher's sequence, before a gap is reported. */
  rereadsMax: 2,
  /** Wait before a subscription that was refused temporarily is tried again. */
  resubscribeMs: 500,

  // publishing
  /** Publishes of one channel that may be in flight. */
  windowPerChannel: 32,
  /** The total size of the publishes in flight. Any more would only queue in the socket of a busy node, time out, and be resent. */
  windowCharsMax: 4_000_000,
  /** How much may be uploading at once on a link that is not known to be fast. The last message may exceed it. */
  uploadChars: 48_000,
  /** Smaller messages do not wait for the uploads of other channels. */
  largeChars: 1_000,
  /** The time constant with which an answered upload stops counting as evidence of a fast link. */
  uploadDecayMs: 4_000,
  /** Messages in one frame. A node answers a frame as a whole, so this limits how many messages one slow channel can delay. */
  frameMessagesMax: 128,
  /** A character takes at most three bytes, and a node accepts frames of 1 MiB. */
  frameCharsMax: 300_000,
  /** Backoff of a channel's publishes after errors. A subscription that catches up also waits the cap after a failed read. */
  retryBaseMs: 50,
  retryCapMs: 1_000,
  /** How often deadlines are checked. */
  sweepMs: 250,
  /** A message with `keep: false` waits this long for a connection or, unless it has a key, ahead of later ones. */
  ephemeralWaitMs: 1_000,
  /** How many of them may wait. */
  ephemeralsMax: 1_024,

  // queries (history, presence)
  /** Maximum unanswered queries. Any more are refused. */
  queriesMax: 256,
  /** Subscriptions to patterns, each of which has one unanswered query. */
  patternsMax: 32,

  // catching up
  /** How many live messages, and how many deletions, may wait for a read of the history, or for the first listener of `@user`. */
  deferredMax: 1_024,
} as const;
