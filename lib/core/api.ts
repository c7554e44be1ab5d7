/**
 * The interface between the node core and its drivers (transports, HTTP, links). The core is pure: every call passes `now`,
 * a monotonic time in ms, and its effects are synchronous calls of `NodePorts`, which must not call back into the core. The core
 * is in node.ts.
 */
import type { After, ClientMessage, GapReason } from '../wire/client.js';
import type { ErrorBody, HalodError } from '../wire/errors.js';
import type { Generation, NodeId, Slot } from '../wire/ids.js';
import type { Position } from '../wire/position.js';
import type { Revocation } from '../wire/revocations.js';
import type { Permissions } from './access/permissions.js';
import type { ClientAccess, RevocationRequest } from './access/revocations.js';
import type { RevocationResult } from './access/spread.js';
import type { JournalPort, Restored } from './channel/ports.js';
import type { ClusterEvent } from './events.js';
import type { Membership } from './membership/membership.js';
import type { SavedMembership } from './membership/memory.js';
import type { DialFailure, MemberState } from './membership/types.js';
import type { EventFeed, PresenceEvent, PresenceResult, Snapshot } from './presence/types.js';
import type { Random } from './random.js';
import type { WantedNodes } from './scaling/cluster-load.js';
import type { Grants, SessionRequest, SessionSink } from './session/types.js';
import type { Slices } from './slices.js';
import type { AppendRequest, Entry } from './types.js';

/** One client's state on this node. The transport calls `onMessage` for each message and `onClosed` once at the end. */
export interface SessionHandle extends ClientAccess {
  /** Sets new permissions, from a new token or new decisions of the app. Ends subscriptions that they do not allow. */
  regrant(grants: Grants): void;
  /** Answers a message with an error. */
  refuse(message: ClientMessage, error: HalodError): void;
  onMessage(message: ClientMessage, now: number): void;
  onClosed(now: number): void;
}

export interface QueryOptions {
  /** Called before each step. If it returns false, because the reader has used up its quota or left, the answer is `too-many`. */
  readonly mayContinue?: () => boolean;
  /** The caller subscribes next, and learns there whether entries that the owner still searches for are lost. */
  readonly ignoresSearch?: boolean;
}

export interface HistoryResult {
  readonly entries: readonly Entry[];
  /** From where the next call continues. */
  readonly position: Position;
  /** Messages may be missing that no node can deliver any more. */
  readonly gap: boolean;
  readonly gapReason?: GapReason | undefined;
}

export type ResultCallback<T> = (
  result: { readonly ok: true; readonly value: T } | { readonly ok: false; readonly error: ErrorBody },
) => void;

export interface NodeInfo {
  readonly id: NodeId;
  /** Rises with each start of the node. */
  readonly generation: Generation;
  /** @deprecated The earlier name of `generation`. */
  readonly boot: Generation;
  readonly url: string;
  readonly state: MemberState;
  /** The weight that the table uses. It is limited if it is far above the median. */
  readonly weight: number;
  readonly zone: string;
  /** Number of slots that it owns now. */
  readonly slots: number;
  /** Client connections that it last reported; -1 if it has not reported yet. */
  readonly connections: number;
  readonly version: string;
}

export interface ClusterInfo {
  readonly cluster: string;
  readonly iteration: string;
  readonly slots: number;
  readonly copies: number;
  readonly acks: number;
  /** The node that gives this answer. */
  readonly self: NodeId;
  /** Clients per second that other nodes may move to `self`. */
  readonly moveRate: number;
  /** Size of the history that `self` holds. */
  readonly historyBytes: number;
  readonly nodes: readonly NodeInfo[];
  /** owners[slot] is an index into `nodes`, or -1 if no node owns the slot. */
  readonly owners: readonly number[];
  /** How many nodes the cluster needs. */
  readonly wanted: WantedNodes;
}

export interface ChannelLocation {
  readonly channel: string;
  readonly slot: Slot;
  readonly iteration: string;
  readonly owner: { readonly id: NodeId; readonly url: string };
  readonly copies: readonly { readonly id: NodeId; readonly url: string }[];
}

export type NodeState = 'starting' | 'joining' | 'serving' | 'draining' | 'left';

export interface DrainProgress {
  readonly phase: 'copying' | 'moving' | 'leaving' | 'left';
  /** Slots with entries that do not have enough copies on other nodes yet. */
  readonly slotsLeft: number;
  readonly sessionsLeft: number;
  /** Entries that do not have enough copies on other nodes yet. */
  readonly entriesLeft: number;
}

/** Figures of a node's channels. `committed` and all below it are totals since the node started. */
export interface ChannelStats {
  /** Entries that fewer than `acks` nodes hold, in slots that this node owns. */
  readonly underReplicated: number;
  /** Publishes that are not answered yet. */
  readonly inFlight: number;
  readonly entryBytes: number;
  readonly channels: number;
  /** Publisher sessions. */
  readonly producers: number;
  readonly committed: number;
  /** Messages that retention removed. */
  readonly removed: number;
  readonly gaps: number;
  /** How often a slot got an extra copy because the others did not confirm in time. */
  readonly hedges: number;
  /** Batches from another node that believed it owned a slot of this node. */
  readonly twoOwners: number;
}

export interface NodeCore {
  readonly state: NodeState;
  readonly id: NodeId;
  readonly generation: Generation;
  /** Runs long work, of the core and of the node around it. */
  readonly slices: Slices;

  // clients and apps
  readonly permissions: Permissions;
  /**
   * Disconnects a user, kicks a user from a channel, revokes tokens, or asks the app again what users may do, on all nodes.
   * `answer` is called when all nodes have done so, or after a second.
   * @throws HalodError `overloaded`
   */
  revoke(request: RevocationRequest, answer: (result: RevocationResult) => void, now: number): void;
  openSession(sink: SessionSink, request: SessionRequest, now: number): SessionHandle;
  /**
   * Publishes to the owner, over at most two hops. `request.done` is called once `acks` nodes hold the message, or with an
   * error.
   */
  publish(request: AppendRequest, now: number): void;
  /** Reads up to `limit` messages, in steps. */
  history(
    channel: string,
    after: After,
    limit: number,
    answer: ResultCallback<HistoryResult>,
    now: number,
    options?: QueryOptions,
  ): void;
  /** From now on emits all presence events of the channels that this node owns. The callbacks must not call the core. */
  observePresence(
    emit: (event: PresenceEvent, slot: number) => void,
    now: number,
    onSnapshot?: (snapshot: Snapshot) => void,
  ): void;
  /** The same for a receiver that may fail. `onWaiting`: the feed may have a new batch, to be taken once the core has returned. */
  openEventFeed(onWaiting: () => void, now: number): EventFeed;
  presence(channel: string, answer: ResultCallback<PresenceResult>, now: number): void;
  /** `owner` is this node if no node owns the slot. */
  locate(channel: string): ChannelLocation;
  /** The home of anonymous readers of the channel. For the home of a user, pass `@<user>`. `self`: it is this node. */
  homeOf(channel: string): { readonly self: boolean; readonly id: NodeId; readonly url: string };
  cluster(): ClusterInfo;
  /** The public key of a member. */
  keyOf(id: NodeId): Uint8Array | undefined;
  readonly membership: Pick<Membership, 'get' | 'members' | 'belongs' | 'countAtUrlOf'>;
  readonly channels: { stats(): ChannelStats; backup(): Iterable<Uint8Array> };

  // links deliver frames in order; when one breaks, the last frames may be lost
  /** `dialled`: the URL, if the link is the result of `dial`. `wire`: the peer's version of the protocol, by default this node's. */
  onLinkUp(peer: NodeId, generation: Generation, now: number, dialled?: string, wire?: number): void;
  /** `refused`: the peer's address refuses connections. `idle`: this node closed the unused link, so the peer may be fine. */
  onLinkDown(peer: NodeId, why: 'closed' | 'refused' | 'timeout' | 'idle', now: number): void;
  /** This node sent the peer a frame a while ago, and has received nothing from it since. */
  onLinkQuiet(peer: NodeId, now: number): void;
  onDialFailed(url: string, why: DialFailure, now: number): void;
  onFrame(peer: NodeId, bytes: Uint8Array, now: number): void;
  /** A frame that proves to this `generation` of `peer` that a later one has replaced it; null if this node knows of none. */
  proofOfSuccessor(peer: NodeId, generation: Generation): Uint8Array | null;

  // lifecycle
  /** All revocations, to be stored for the next start of this node. */
  revocations(): readonly Revocation[];
  /** Restores stored revocations. Call it before `start`. */
  restoreRevocations(revocations: readonly Revocation[]): void;
  /** Restores history from the journal of this node's last process. Call it before `start`. */
  restore(records: Iterable<Uint8Array>, now: number): Restored;
  start(now: number): void;
  /** Must be called at `nextWakeAt` or earlier. A late call shows the core that the event loop was blocked. */
  tick(now: number): void;
  nextWakeAt(): number;
  /** Call it after each turn in which the core called `flushSoon`. It sends what the turn produced to clients and peers. */
  flush(now: number): void;
  /** Answers all calls that still wait, as if their deadlines had passed, and refuses later ones. The state is then `left`. */
  stop(): void;
  /** Starts to leave the cluster. `onDrainProgress` reports each step, the last one with the phase `left`. */
  drain(now: number): void;
}

export interface NodePorts {
  readonly random: Random;
  /** Absent if history is in memory only. */
  readonly journal?: JournalPort;
  /** The result of `revocations()` has changed, and should be stored. */
  revocationsChanged?(): void;
  /** Stores the members of the cluster, so that the node finds them again after a restart. */
  readonly savedMembership?: { read(): SavedMembership | null; write(saved: SavedMembership): void };
  /** Sends a frame over the link with `peer`, or opens one to its advertised URL. If that fails, the frame is lost. */
  sendFrame(peer: NodeId, url: string, bytes: Uint8Array): void;
  /**
   * Closes the link with a peer that is gone or has restarted (`unneeded`), or that sent something invalid (`misbehaved`).
   * `cause`: an unexpected error that was thrown while its frame was handled.
   */
  closeLink(peer: NodeId, why: 'unneeded' | 'misbehaved', reason: string, cause?: unknown): void;
  /** Called when other nodes reach the peer. If its link is silent here, closes it, so that a new one is opened. */
  closeSilentLink(peer: NodeId): void;
  /** Other nodes reach this member, but this node has had no link with it for seconds. Repeated while that lasts. */
  onUnreachable?(peer: NodeId, url: string): void;
  /** Opens a link to whichever nodes answer at this seed. */
  dial(url: string): void;
  /** The core has something to send: call `flush` after this turn of the event loop. Called at most once before each `flush`. */
  flushSoon(): void;
  /** Called during `flush`, after the most urgent frames: sessions may now write their messages. */
  flushSessions(): void;
  /** Since the last call: share of a processor core used, and bytes sent per second. Absent if nothing is measured. */
  usage?(): { readonly cpu: number; readonly traffic: number };
  sign(bytes: Uint8Array): Uint8Array;
  verify(key: Uint8Array, bytes: Uint8Array, signature: Uint8Array): boolean;
  /** The node id that belongs to a public key. */
  nodeIdOf(key: Uint8Array): NodeId;
  /** The wall clock of this machine, in milliseconds since 1970. It may be wrong, and may jump. */
  wallNow(): number;
  onStateChange(state: NodeState): void;
  onDrainProgress(progress: DrainProgress): void;
  /**
   * Other nodes know a later `generation` of this node. If this process has just started, its own was too low, and it has to
   * start again with one above `generation`. If not, a newer process has replaced it, and it has to stop.
   */
  onSuperseded(generation: Generation): void;
  /** Changes of members and tables. `describeEvent` turns an event into a log line. */
  onEvent(event: ClusterEvent): void;
  log(topic: string, text: string): void;
}
