/**
 * The state that the demo publishes to its page four times a second, on a channel of its own cluster, so that
 * the page can get it from any node.
 */

export const PULSE_CHANNEL = 'demo:pulse';

/** `left`: drained completely; `killed`: ended in any other way, such as a crash. */
export type NodeStatus = 'serving' | 'draining' | 'killed' | 'left';

export interface PulseNode {
  /** In order of start, never reused. Some numbers are skipped, so that all running nodes have different colours. */
  readonly number: number;
  readonly id: string;
  /** What the page and the console call this node. */
  readonly name: string;
  readonly url: string;
  readonly pid: number;
  readonly status: NodeStatus;
}

export interface PulseUser {
  readonly name: string;
  readonly room: string;
  /** Number of the node that serves this user; 0 while not connected. */
  readonly node: number;
}

/** The demo starts at most this many nodes. */
export const NODES_MAX = 6;
/** The page's buttons leave at least this many nodes. */
export const SERVING_MIN = 2;
export const REMOVAL_RULE = 'To drain or kill a node, add nodes until there are three.';
/** The card of a node that is gone stays this long, so that viewers see which one left. */
export const GONE_SHOWN_MS = 6_000;
/** The slider's minimum and maximum. */
export const USERS_MIN = 20;
export const USERS_MAX = 240;

/** The load set with the slider. */
export interface PulseLoad {
  readonly users: number;
  /** Messages a second that the users publish. */
  readonly perSecond: number;
}

export interface PulseTotals {
  /** Acknowledged messages of the demo's own users. */
  readonly published: number;
  /** Deliveries to users' callbacks, each message once per user. */
  readonly delivered: number;
  /** Deliveries still missing `MISSING_AFTER_MS` after the acknowledgement, to users who were in the room all the time. */
  readonly missing: number;
  /** Deliveries of a message to a user who already had it. */
  readonly repeated: number;
  /** Moves of a user from one node to another. */
  readonly moved: number;
  /** From `publish` to the callback, over the latest deliveries; -1 before the first. */
  readonly p50Ms: number;
  readonly p99Ms: number;
}

export interface PulseEvent {
  /** Milliseconds since 1970. */
  readonly time: number;
  readonly kind: 'start' | 'kill' | 'drain' | 'recovered' | 'left' | 'scale' | 'removed' | 'trouble';
  /** Number of the node that the event is about; 0 for none. */
  readonly node: number;
  readonly text: string;
}

export interface Pulse {
  readonly rooms: readonly string[];
  readonly nodes: readonly PulseNode[];
  /** The number of nodes that do not serve yet. */
  readonly starting: number;
  /** This many nodes stay until the slider moves; 1 unless nodes were added by hand. */
  readonly minimum: number;
  readonly users: readonly PulseUser[];
  readonly load: PulseLoad;
  readonly totals: PulseTotals;
  /** The newest last, at most `EVENTS_KEPT`. */
  readonly events: readonly PulseEvent[];
}

export const EVENTS_KEPT = 6;

/** Data of a message in a room. `n` numbers the messages of the demo's own users in the room; all others have none. */
export interface ChatData {
  readonly nick: string;
  readonly text: string;
  /** The text says what the person does: "ada" and "waves" are shown as "ada waves". */
  readonly action?: boolean;
  readonly n?: number;
}

export function roomChannel(room: string): string {
  return `room:${room}`;
}
