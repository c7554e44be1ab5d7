/** Results and events of presence. */
import type { PresenceRequest, PresentMember, ServerMessage } from '../../../wire/messages.js';
import type { PresentUser } from '../../../wire/peer/presence.js';
import type { Grants } from '../../delivery/grants.js';

/** The version that an owner names in `track` if it has no report of the node, or needs a complete one. */
export const NO_REPORT = 0;
/** The version that a client or a node names if it has no user list, or needs the whole list. */
export const NO_VERSION = '';

/** Who looks at a channel. The app sees all readers, and clients see only those that use presence there. */
export type Viewer = 'app' | 'clients';

/** A caller with the app's rights that acts as a user sees what that user would. */
export function viewerOf({ user, grants }: { readonly user: string; readonly grants: Grants }): Viewer {
  return grants.isApp === true && user === '' ? 'app' : 'clients';
}

/** A client's subscription to a channel. */
export interface ClientReader {
  readonly channel: string;
  /** `gone` once the subscription has ended. */
  readonly state: string;
  /** The client has subscribed with `presence`, so other clients may see it. */
  readonly usesPresence: boolean;
  readonly session: {
    /** '' for an anonymous reader. */
    readonly user: string;
    readonly info: string;
    readonly isHidden: boolean;
    send(message: ServerMessage): void;
  };
}

/** A long-poll adds `isPoll` to its client's request. */
export type TabRequest = PresenceRequest & { readonly isPoll?: boolean };

/** Why a connection has ended. `moved`: this node has sent the client to another. `answered`: its next long-poll will follow. */
export type ConnectionEnd = 'closed' | 'moved' | 'answered';

export interface NodeReaders {
  readonly users: readonly PresentUser[];
  /** Further users, by name only. */
  readonly others: readonly string[];
  /** Number of users beyond these. */
  readonly unnamed: number;
  readonly anonymous: number;
}

/** `members`: at most 1,000 users, in alphabetical order. `count`: all users, without anonymous readers. */
export interface PresenceResult {
  readonly members: readonly PresentMember[];
  readonly count: number;
  readonly anonymous: number;
}

/** The value of the events `connect` and `disconnect`. */
export interface UserEvent {
  /** The user's first connection to any node has opened, or the last one has ended. */
  readonly type: 'connect' | 'disconnect';
  /** The user's name. */
  readonly user: string;
  /** What your server says about the user, in `authenticate` or in the token. */
  readonly info?: unknown;
}

/** A member as events for the app name it. It has no `states`, because no event reports that a tab has opened or closed. */
export type EventMember = Omit<PresentMember, 'states'>;

/** The value of the events `join` and `leave`. */
export interface MemberEvent extends Omit<PresentMember, 'states'> {
  /** Whether the user has started or stopped reading the channel. */
  readonly type: 'join' | 'leave';
  /** The name of the channel. */
  readonly channel: string;
}

/** The value of the events `occupied` and `vacated`. */
export interface ChannelEvent {
  /** The first reader of a channel has come, or the last one has left. Anonymous readers count too. */
  readonly type: 'occupied' | 'vacated';
  /** The name of the channel. */
  readonly channel: string;
}

export type PresenceEvent = UserEvent | MemberEvent | ChannelEvent;

/** Everyone in the channels of one slot. It replaces what the app has learnt from earlier events of this slot. */
export interface Snapshot {
  /** The slot, which is a fixed group of channels. */
  readonly slot: number;
  /** The connected users whose own channel is in this slot. */
  readonly connected: readonly string[];
  /** The channels that have readers. */
  readonly occupied: readonly string[];
  /** The users in each channel. */
  readonly joined: readonly { readonly channel: string; readonly user: string }[];
}

/** `slot`: of the event's channel, which for `connect` and `disconnect` is `@user`. `time`: in milliseconds since 1970. */
export interface SlotEvent {
  readonly event: PresenceEvent;
  readonly slot: number;
  readonly time: number;
}

/** Has either events or snapshots. */
export interface EventBatch {
  readonly events: readonly SlotEvent[];
  readonly snapshots: readonly Snapshot[];
}

/** `refused`: the app objects to something in the batch. `failed`: it did not answer, or may accept the same batch later. */
export type BatchOutcome = 'accepted' | 'refused' | 'failed';
