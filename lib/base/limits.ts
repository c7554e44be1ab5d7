/** The fixed limits of halod, except those that are private to one file. Limits that users can set are options (config/options.ts). */

import { PUBLIC_LIMITS } from './public-limits.js';

const KiB = 1024;
const MiB = 1024 * KiB;

export const LIMITS = {
  ...PUBLIC_LIMITS,

  // names
  publisherBytesMax: 64,
  clusterNameBytesMax: 64,
  zoneBytesMax: 64,

  // what clients and apps may send
  /** One WebSocket frame of a client, or one HTTP body. */
  clientFrameBytesMax: 1 * MiB,
  /** The same if `--message-size` is raised, so that the largest message fits in base64. */
  largeFrameBytesMax: 2 * MiB,
  /** The body of a request with a key to Centrifugo's server API. It is large because Centrifugo's libraries do not split a batch. */
  serverApiBodyBytesMax: 8 * MiB,
  /** One frame before the client has sent its token, when it only needs to send `connect`. */
  unauthenticatedFrameBytesMax: 8 * KiB,
  batchMessagesMax: 1_000,
  /** The data of an entry between nodes and on disk: the largest message in a dead letter. A whole entry must be below 1 MiB. */
  entryDataBytesMax: 1_016 * KiB,
  /** The entry in which a source stores its position and a batch. A large message or dead letters may exceed this. */
  checkpointBytesMax: 128 * KiB,
  tokenBytesMax: 4 * KiB,
  /** The query of a URL. */
  queryBytesMax: 8 * KiB,
  /** Messages in the answer to a request for history without a `limit`. */
  historyMessagesDefault: 100,
  /** The highest value of `--client-channels`. It must be below `decisionsPerClient`, so that each channel's permission is cached. */
  clientChannelsMax: 1_000,
  /** Requests for history or presence from one connection that other nodes have not answered. */
  queriesPerSession: 32,
  /** Unanswered requests of one connection for pages of patterns. */
  patternReadsPerSession: 128,
  /** Lists, objects and fields in one frame or body, outside `data`. JSON.parse takes up to 1 µs for each and blocks the event loop. */
  jsonValuesMax: 65_536,
  /** Higher than `jsonDepthMax`, so that data which is nested too deeply fails only its own message, not the whole frame. */
  msgpackDepthMax: 64,
  msgpackElementsMax: 4_096,

  // secrets
  secretBytesMin: 8,
  /** The minimum for a node that other machines can reach. */
  exposedSecretBytesMin: 16,
  secretBytesMax: 4 * KiB,
  /** Secrets of each kind that a node accepts at the same time. */
  secretsMax: 4,

  // what apps decide (`authenticate`, `authorize`, `--auth-url`)
  /** Channels of one WebSocket, or of one publish request, that the app is asked to authorize concurrently. */
  appCallsPerClient: 32,
  /** Unanswered requests to `--auth-url`. */
  authCallsMax: 1_000,
  /** Unanswered requests to `--auth-url` that authenticate clients from one IP address. */
  authCallsPerAddress: 50,
  /** Authorization requests that are queued until the app has answered earlier ones. */
  authCallsWaitingMax: 10_000,
  /** Channels per connection that a node remembers as allowed by the app: this many for reading, and as many for publishing. */
  decisionsPerClient: 1_024,

  // revocations
  /** In the whole cluster. A disconnect, or a refresh without an earlier kick, counts for five minutes, any other until older tokens have expired. */
  revocationsMax: 10_000,
  /** The user, or the id of the token, in a revocation. */
  revokedNameBytesMax: 256,

  // presence
  /** The `info` of a user, and the `state` of a user in a channel, as JSON. */
  userInfoBytesMax: 1 * KiB,
  /** If a channel has more users, clients see only how many there are. */
  presenceListedMax: 1_000,
  /** Connections of one user whose states presence lists. */
  presenceStatesMax: 16,
  /** The states that presence lists for one user, together. */
  presenceStatesBytesMax: 2 * KiB,
  /** User names that one node reports when another counts the distinct users of a channel. */
  presenceNamedMax: 10_000,
  /** Users in one report to the owner of a channel. */
  presenceReportUsers: 1_000,

  // webhooks
  /** Events in one request to `--events-url`. */
  webhookEventsPerRequestMax: 100,
  /** Events that the app has refused, and that wait for a retry. */
  webhookRefusedMax: 10_000,
  /** Slots, users and channels in the snapshots of one request, unless a single slot has more. Express accepts bodies of up to 100 kB by default. */
  snapshotEntriesPerRequest: 500,

  // the logs of a slot
  /** Each new owner of a slot begins a new log. If a slot has more logs than this, empty ones are deleted early. */
  slotLogsMax: 1_024,
  /** Deleted logs of a slot whose names a node keeps, so that their removed entries do not come back. */
  forgottenLogsMax: 16,
  /** A slot with more channels and keys than this gets no slot summary, because that would not fit into a frame. */
  summaryNamesMax: 800_000,

  // connections
  connectionsMax: 100_000,
  /**
   * Connections that wait to be accepted while this process is busy. If the queue is full, the client's TCP retries after
   * 1, 3 and 7 s, which is longer than a client waits. The system may allow fewer (net.core.somaxconn).
   */
  listenBacklog: 4_096,
  /** Unanswered requests on one connection. HTTP/1.1 clients usually send one at a time. */
  requestsUnanswered: 16,
  /** Bytes queued for one client before its connection is closed with `slow`. */
  clientQueueBytesMax: 4 * MiB,
  /** The same in a cluster with a raised `--message-size`. A client that catches up gets a channel's whole history at once. */
  largeQueueBytesMax: 32 * MiB,
  /** If more bytes are queued for a client, its messages with `keep: false` wait until it has caught up. */
  ephemeralQueueBytesMax: 64 * KiB,
  /** Bytes of the messages with `keep: false` that wait for a slow client. Of each key, only the newest waits. */
  newestValuesBytesMax: 1 * MiB,
  /** Time for a client to send its token, and for the handshake of two nodes. */
  handshakeMs: 5_000,
  /** Connections in a TLS handshake. If there are more, the oldest is closed. */
  tlsHandshakesMax: 1_024,

  // links between nodes
  peerFrameBytesMax: 16 * MiB,
  /** Numbers, texts and lists in one frame: several times as many as the largest `inventory` has (`digestItemsMax`). */
  peerFrameValuesMax: 1_000_000,
  peerQueueBytesMax: 64 * MiB,
  handshakeBytesMax: 4 * KiB,
  /** Links on which the other side has not yet proved that it knows the secrets. If there are more, an old one is closed. */
  unprovenLinksMax: 256,
  /** Unproven links from one IP address. */
  unprovenLinksPerAddressMax: 64,
  /** Links on which the other side has proved that it knows the secrets, but which are not in use yet. */
  halfOpenLinksMax: 64,
  membersMax: 4_096,

  // membership
  urlBytesMax: 256,
  versionBytesMax: 32,
  weightMax: 1_000,
  /** Nodes named in one claim about a member: the first to suspect it, and those whose confirmations shorten the timeout. */
  reportersMax: 4,
  /** One `news` message: at most about 9 KiB of records and 7 KiB of claims. */
  newsRecordsMax: 40,
  newsClaimsMax: 80,
  /** One `sync` message, in which two nodes compare their member lists: at most about 20 KiB. */
  syncPartsMax: 32,
  syncListsMax: 512,
  syncEntriesMax: 512,
  /** Ids of forgotten members kept so that old gossip does not bring them back. */
  tombstonesMax: 1_024,

  // delivery
  publishesInFlightMax: 65_536,
  /**
   * The total size of the publishes that a node has accepted and not yet answered. It is below `peerQueueBytesMax`
   * because all of them may be forwarded to the same owner.
   */
  publishBytesInFlightMax: 48 * MiB,
  /** The total size of large HTTP bodies in memory. Apps and clients each have a budget of this size. */
  bodiesBytesMax: 16 * MiB,
  /** The total size of the unfinished calls of `node.publish`. */
  ownPublishesBytesMax: 256 * MiB,
  /** An HTTP request that has waited this long for its turn is refused with `overloaded`. */
  overloadWaitMs: 2_000,
  /** Entries that a reader gets in one batch while it catches up. */
  catchUpEntriesMax: 10_000,
  /** Entries in one read of a channel. */
  catchUpReadMax: 512,
  /**
   * Bytes of entries in one read, and in one message of a feed to a peer. Even at three bytes per character this is far below
   * `peerFrameBytesMax`.
   */
  catchUpReadBytes: 1 * MiB,
  /** Bytes in one answer to a request for history; large messages make it shorter. */
  historyAnswerBytes: 4 * MiB,
  /** Bytes of missed messages in one answer to a long-poll. Each channel may still add one message beyond that. */
  pollBytesMax: 1 * MiB,
  /** Messages in one answer to a long-poll. */
  pollMessagesMax: 500,
  /** Publishes that wait while a slot is being taken over; more are refused with `overloaded`. */
  slotQueueMax: 1_024,
  /**
   * Nodes that get copies of a slot although the table does not name them, because they are joining, act as owner, or
   * replace a slow copy.
   */
  extraCopiesMax: 8,
  /** Bytes of entries sent to one peer for its copies, and not confirmed yet. A slow peer gets less (send-window.ts). */
  pushWindowBytes: 8 * MiB,
  /** Bytes of entries in one replication message. A longer one would block the event loop for too long. */
  pushBytes: 256 * KiB,
  /** How long a confirmation that nothing depends on may wait to share a frame with other replication messages. */
  confirmSlackMs: 100,
  /** Ids chosen by apps that a node remembers after their messages were removed. It may keep up to twice as many. */
  removedIdsMax: 1_000_000,
  /** A copy that has missed removed messages gets this many of their ids, for each slot. */
  removedIdsCopiedMax: 4_096,
  /** Ids of delivered messages that a node keeps, to detect duplicates from a new owner. It may keep up to twice as many. */
  deliveredIdsMax: 200_000,
  /** Concurrent searches on other nodes for logs that a reader's position names, but that this node lacks. */
  logSearchesMax: 10_000,
  /** New owners' requests for a slot's entries that wait while this node still serves the slot. Further ones are answered at once. */
  slotQuestionsMax: 64,
  /**
   * Channels in memory. Usually `--history-memory` is the lower limit, because a channel takes at least 420 bytes: 256 MiB
   * hold 640,000 empty ones.
   */
  channelsMax: 1_000_000,
  /** Patterns in `--channels`, because each new channel is compared with all of them. */
  channelRulesMax: 100,
  /** The highest value of `--keys`. A reader that begins with the state gets all of them. */
  keysMax: 100_000,
  /** A page of a channel's state ends after this many keys or bytes. */
  statePageKeys: 1_000,
  statePageBytes: 512 * KiB,
  /** Items in a page of a pattern, and messages that a worker gets at once. */
  patternPageMax: 1_000,
  /** Notes: facts that nodes share about entries that reach a pattern's readers late (core/features/patterns/notes.ts). */
  notesMax: 2_000,
  /** Patterns that are read concurrently. A pattern that is read on several nodes, or from positions far apart, counts several times. */
  patternStreamsMax: 50_000,
  groupsMax: 1_000,
  groupNameBytesMax: 100,
  /** Channels that a group may name instead of a pattern. */
  groupChannelsMax: 100,
  /** By default, a message becomes a dead letter after it has been delivered this often without being acknowledged. */
  groupTriesMax: 5,
  /** The highest `attempts` that a group may set. */
  groupAttemptsMax: 100,
  /** The longest wait between two attempts. */
  groupBackoffMsMax: 86_400_000,
  /** The longest `delay` of a group. */
  groupDelayMsMax: 30 * 86_400_000,
  /** Slots and logs in one `offer`, `ask` or `inventory` (wire/peer/replication.ts). */
  digestItemsMax: 65_536,

  // what a node keeps on disk
  /** One record of a history file. One turn of the event loop writes far less, and a node needs this much memory to read one. */
  diskRecordBytesMax: 256 * MiB,
} as const;

/** The largest frame or body with publishes that a node accepts. */
export function frameBytesMaxOf({ messageSize }: { readonly messageSize: number }): number {
  return messageSize > LIMITS.dataBytesMax ? LIMITS.largeFrameBytesMax : LIMITS.clientFrameBytesMax;
}
