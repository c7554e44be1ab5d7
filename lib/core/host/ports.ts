/** What the core needs from its host, which is a real node or the simulator, and what it reports to that host. */

import type { HalodError } from '../../base/errors.js';
import type { Generation, NodeId } from '../../wire/ids.js';
import type { ClusterEvent } from '../cluster/events.js';
import type { SavedMembership } from '../cluster/membership/memory.js';
import type { CommitWatcher, JournalPort } from '../log/ports.js';
import type { Random } from '../runtime/random.js';

/** The stages of a node's life. A node that is `draining` hands its data and clients over to the others. */
export type NodeState = 'starting' | 'joining' | 'serving' | 'draining' | 'left';

/** The value of the event `drain`. The counts may rise while publishes arrive. */
export interface DrainProgress {
  /** The current step of the drain. */
  readonly phase: 'copying' | 'moving' | 'leaving' | 'left';
  /** Slots with entries that do not have enough copies on other nodes yet. */
  readonly slotsLeft: number;
  /** The clients that are still connected to this node. */
  readonly sessionsLeft: number;
  /** Entries that do not have enough copies on other nodes yet. */
  readonly entriesLeft: number;
}

/** The app's answer about who a client is. */
export interface LoginGrant {
  /** Why the client must not go on after a `reauthenticate` or a recheck; null if it may. */
  readonly refusal: HalodError | null;
}

/** A connection, a poll or a socket. */
export interface Refreshable {
  /** Asks the app again about everything that it has allowed this client. Calls `done` once the answers are in effect. */
  refresh(done?: () => void): void;
}

/** A byte stream between a client and an address in the option `sockets`. Such a client has no session. */
export interface OpenSocket extends Refreshable {
  readonly user: string;
  readonly login?: LoginGrant | undefined;
  /** Closes the socket if its client has lost access. */
  enforce(): void;
}

export interface NodePorts {
  readonly random: Random;
  /** Absent if history is in memory only. */
  readonly journal?: JournalPort;
  readonly commits?: CommitWatcher;
  /** The list of revocations has changed, and should be stored. */
  revocationsChanged?(): void;
  /** Asks the app again about the user's channels and these clients. Calls `done`, in a later step, once it has answered. */
  readonly refresh?: (user: string, clients: readonly Refreshable[], done: () => void) => void;
  /** Asks the app again about these logins of the user. Calls `done`, in a later step, once each is confirmed or refused. */
  readonly reauthenticate?: (user: string, logins: readonly LoginGrant[], done: () => void) => void;
  /** A client was refused a channel that it wanted to read. `account` comes from `accountOf`. */
  readonly onRefusal?: (account: string, channel: string, error: HalodError) => void;
  /** Reports the latency of a publish that entered the cluster at this node. It is called on the hot path. */
  readonly onPublishAnswered?: (ms: number) => void;
  /** Answers a question of `Core.inspect`, as work for slices.ts. It may read the core, and must not throw. */
  readonly inspect?: (question: string) => Generator<number, string>;
  /** A socket leaves the set when it closes. */
  openSockets?(): ReadonlySet<OpenSocket> | undefined;
  /** Stores the members of the cluster, so that the node finds them again after a restart. */
  readonly savedMembership?: { read(): SavedMembership | null; write(saved: SavedMembership): void };
  /** Sends over the link with `peer`, or opens a link to `url` ('' if it is unknown). If that fails, the frame is lost. */
  sendFrame(peer: NodeId, url: string, bytes: Uint8Array): void;
  /**
   * Closes the link with a peer that is gone or has restarted (`unneeded`), or that sent something invalid (`misbehaved`).
   * `cause`: an unexpected error that was thrown while its frame was handled.
   */
  closeLink(peer: NodeId, why: 'unneeded' | 'misbehaved', reason: string, cause?: unknown): void;
  /** Other nodes reach the peer. Closes this node's link with it if that is silent or hardly moves, so that a new one is opened. */
  closeStuckLink(peer: NodeId): void;
  /** Other nodes reach this member, but this node has had no link with it for seconds. Repeated while that lasts. */
  onUnreachable?(peer: NodeId, url: string): void;
  /** Opens links to the nodes behind this seed URL. */
  dial(url: string): void;
  /** The core has something to send: call `flush` after this turn of the event loop. Called at most once before each `flush`. */
  flushSoon(): void;
  /** Called during `flush`, after the most urgent frames: sessions may now write their messages. */
  flushSessions(): void;
  /** Since the last call: share of a processor core used, and bytes sent per second. Absent if nothing is measured. */
  usage?(): { readonly cpu: number; readonly traffic: number };
  /** Since the last call: the share of the time in which the event loop was not idle. Absent if that is not measured. */
  readonly busyShare?: () => number;
  /** The clients that wait before they get a session. Absent if none ever do. */
  readonly newcomers?: {
    /** How many the node serves in a second while some are waiting; Infinity until that is measured. */
    perSecond(): number;
    /** Whether they have lately come much faster than the node or its app could serve them. */
    isStorm(): boolean;
  };
  /** The total idle time of the event loop. Absent if that is not measured. */
  readonly idleMs?: () => number;
  sign(bytes: Uint8Array): Uint8Array;
  verify(key: Uint8Array, bytes: Uint8Array, signature: Uint8Array): boolean;
  nodeIdOf(key: Uint8Array): NodeId;
  /** Monotonic ms, which advance while the core works. Absent in a simulation, which must repeat exactly. */
  readonly realNow?: () => number;
  /** The wall clock of this machine, in milliseconds since 1970. It may be wrong, and may jump. */
  wallNow(): number;
  onStateChange(state: NodeState): void;
  /** Asked when a joiner has fetched its slots. It takes them only if this is true. */
  mayJoin?(): boolean;
  /** A draining node stays a member while this is true, so that its app can still use it. The host limits the time. */
  isAppBusy?(): boolean;
  /** Asked when a drain has handed everything over. The node keeps forwarding its app's calls while this is false. */
  mayStop?(): boolean;
  onDrainProgress(progress: DrainProgress): void;
  /**
   * Other nodes know a later `generation` of this node. A process that has just started chose too low a generation, and must
   * start again with a higher one than `generation`. Any other process has been replaced by a newer process, and must stop.
   */
  onSuperseded(generation: Generation): void;
  /** Changes of members and tables. `describeEvent` turns an event into a log line. */
  onEvent(event: ClusterEvent): void;
  log(topic: string, text: string): void;
  /** Something needs the operator's attention. */
  warn?(text: string): void;
  /** Logs an event that is worth knowing, but needs no action. */
  notice?(text: string): void;
}
