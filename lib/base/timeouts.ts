/**
 * The timeouts that depend on each other across nodes, clients and apps: the side that waits must wait longer than the other side
 * may take. test/base/timeouts.test.ts states how they fit together. A timeout that concerns only one part stays with that part.
 */
export const TIMEOUTS = {
  // the app
  /** Time within which the app must answer `authenticate`, `authorize`, `onPublish` or a webhook. */
  appAnswerMs: 10_000,
  /** A client waits this long for its turn while the app answers about others, and is then told when to come back. */
  appLineMs: 25_000,
  /** A message with a `seq` that waits longer while the app checks earlier ones is refused with `too-many`, and the client retries. */
  appTurnMs: 2_000,
  /** A message to a user's own channel is `unreached` if no connection of the user has confirmed it within this time. */
  unreachedAfterMs: 5_000,

  // a publish
  /** An owner waits this long for the copies of a message. */
  commitMs: 5_000,
  /** The node that has received a publish answers it within this time, counted from the app's approval. */
  routeMs: 10_000,
  /** A client sends a publish again if it has no answer after this time. */
  answerMs: 13_000,
  /** If the owner lacks a publisher's acknowledged messages for this long, the nodes that hold them count as lost. */
  missingEarlierMs: 4_000,
  /** A client or an app retries a publish for this long. */
  publishDeadlineMs: 30_000,
  /** After a longer stall a node closes all connections, because a publish that is buffered in one may be past its deadline. */
  stallMaxMs: 30_000,
  /** Nodes remember an id that an app chose for this long, and at least while its message is in history. */
  idTtlMs: 120_000,
  /** Nodes remember a publisher session for this long after its last message. */
  publisherTtlMs: 900_000,
  /** After a longer pause, a client or `node.writable` begins a new session. */
  publisherIdleMs: 300_000,

  // a query
  /** A node answers a request for history or presence within this time. */
  readMs: 5_000,
  /** Replaces `readMs` for a request for history that waits behind others, as long as these are being answered. */
  queuedReadMs: 45_000,
  /** A client retries such a request for this long. */
  queryMs: 10_000,
  /** Added to `queryMs` while the node that has the request is connected, because its answer may be arriving slowly. */
  slowAnswerMs: 80_000,

  // groups
  /**
   * A node answers a call about a group within this time, with a result or an error. A worker's long poll may last
   * longer, provided that the owners keep responding.
   */
  groupCallMs: 9_000,
  /**
   * Like `groupCallMs`, for the renewal of a lease. It is below `suspectMs`, so that a worker can tell whether an
   * owner of its jobs is silent or the node that it has called.
   */
  renewalMs: 1_000,

  // a connection
  /** A client's initial timeout for opening a socket: longer than most handshakes, but short enough for a waiting user. */
  openMs: 5_000,
  /** If a transport has not opened within this time, the next one is tried in parallel, because the first may just be slow. */
  headStartMs: 3_000,
  /** From an open socket to `connected`. It is long, because nodes keep clients waiting if many connect at once. */
  connectMs: 30_000,
  /** A client skips a node that refused or broke a connection for this long, even if other nodes redirect to it. */
  avoidNodeMs: 10_000,
  /** A node pings each client this often. */
  clientPingMs: 25_000,
  /** A node closes the connection of a client that does not answer a ping within this time. */
  clientPongMs: 10_000,
  /** A node sends something at least this often to a client that asks for heartbeats. */
  heartbeatMs: 4_000,
  /** A client pings a node that has been silent for this long. */
  silenceMs: 5_000,
  /** Replaces `silenceMs` while a publish is unanswered. */
  suspectMs: 2_000,
  /** If nothing arrives within this time after that ping, the connection counts as lost. */
  suspectGraceMs: 3_000,
  /** After such a loss the client tolerates longer silences, until the connection has not been slow for this long. */
  slowLinkMs: 30_000,

  // streams and long-polls
  /** How long a node keeps a poll open while there are no messages, by default and at most. */
  pollWaitMs: 25_000,
  pollWaitMaxMs: 60_000,
  /** A poll's user counts as present once the missed messages are read, or after this time if the read takes longer. */
  pollAbsenceMs: 250,
  /** The pause between the polls of a client that may not keep a request open. */
  pollPauseMs: 600,
  /** A client gives up a stream or poll that has been silent for this long, even if its pings are answered. */
  requestSilenceMs: 60_000,

  // presence
  /** A user stays listed for this long after the last connection ended, to bridge page reloads and pauses between long-polls. */
  goneMs: 2_000,

  // moves and drains
  /** A client that has not moved within this time stays, and is asked again. */
  moveMs: 10_000,
  /** A leaving node waits this long for its clients. Each request to move, move and attempt to move restarts the wait. */
  leavingMoveMs: 2_000,
  /** After `close()`, the app's jobs and streams may go on for this long. */
  workAfterCloseMs: 5_000,
  /** The same after a signal, with `handleSignals`. The node must have left within the 10 s that many hosts allow. */
  workAfterSignalMs: 8_000,
  /** The time to return the jobs and end the streams that have not finished by then. */
  interruptMs: 1_000,
  /** A node that has left still answers other nodes for this long, because some do not know yet that it left. */
  lingerMs: 700,
  /** A node that has left lingers up to this much longer if other nodes have not confirmed its entries yet. */
  extraLingerMs: 4_000,
  /** A stopping node waits this long until the requests that it has accepted are answered. */
  lastAnswersMs: 5_000,
  /** A stopping node sends its last webhooks until this long after `--drain-timeout`. */
  lastWebhooksMs: 9_000,

  // the log
  /** What also happens at an ordinary start or deploy, such as a seed that does not answer, is a warning only after this time. */
  lastingMs: 20_000,
} as const;

/**
 * A node queues about this many new clients in the time in which it serves one. So a crowd that arrives within `spreadMs` may
 * take this many times as long to be served.
 */
export const ARRIVALS_PER_SERVED = 4;
