/**
 * Tracks which servers have no client in a room, so that events for the room are not sent there. A server that receives an event
 * without having a client for it sends a note to the sender, and another note when a client joins the room. Multicast routers
 * prune their trees in the same way.
 */
import { RecentNames } from './recent-names.js';

export interface RoomNote {
  /** Rooms in which the server that sends the note has no client. */
  readonly empty?: readonly string[];
  /** Rooms that it reported as empty, but in which it now has a client. */
  readonly joined?: readonly string[];
}

/** A note that a room is empty expires after this time, in case the later note that a client joined is lost. */
const NOTE_VALID_MS = 15_000;
/** How long a server remembers its own notes. This is longer, because a note's validity only begins when it arrives. */
const SENT_NOTE_MEMORY_MS = 2 * NOTE_VALID_MS;
/** Notes about empty rooms are not urgent, so they are sent in batches. */
const NOTE_BATCH_MS = 50;

export class EmptyRooms {
  readonly #send: (server: string, note: RoomNote) => void;
  readonly #emptyRoomsByServer = new Map<string, RecentNames>();
  /** Empty rooms on this server that are in notes it has sent, by the server that got the note. */
  readonly #reported = new Map<string, RecentNames>();
  /** Empty rooms on this server that will be in the next note, by the server that will get the note. */
  readonly #unreported = new Map<string, Set<string>>();

  constructor(send: (server: string, note: RoomNote) => void) {
    this.#send = send;
  }

  /** Whether a server has no client in any of these rooms. False without rooms, because such an event is for all clients. */
  areEmptyAt(server: string, rooms: readonly string[]): boolean {
    const emptyRooms = this.#emptyRoomsByServer.get(server);
    return emptyRooms !== undefined && rooms.length > 0 && rooms.every((room) => emptyRooms.has(room));
  }

  onNote(server: string, { empty = [], joined = [] }: RoomNote): void {
    removeExpired(this.#emptyRoomsByServer);
    const emptyRooms = this.#emptyRoomsByServer.get(server) ?? new RecentNames(NOTE_VALID_MS);
    this.#emptyRoomsByServer.set(server, emptyRooms);
    for (const room of empty) emptyRooms.add(room);
    for (const room of joined) emptyRooms.delete(room);
  }

  /** This server asks the others to put clients into these rooms, so its next events must not wait for their notes. */
  onJoinRequest(rooms: readonly string[]): void {
    for (const emptyRooms of this.#emptyRoomsByServer.values()) for (const room of rooms) emptyRooms.delete(room);
  }

  /** This server received an event for these rooms, and has no client in them. */
  onUnneededEvent(sender: string, rooms: readonly string[]): void {
    if (this.#unreported.size === 0) setTimeout(() => this.#reportEmpty(), NOTE_BATCH_MS).unref();
    const unreported = this.#unreported.get(sender) ?? new Set();
    this.#unreported.set(sender, unreported);
    for (const room of rooms) unreported.add(room);
  }

  onFirstClient(room: string): void {
    for (const unreported of this.#unreported.values()) unreported.delete(room);
    for (const [server, reported] of this.#reported) {
      const wasReported = reported.delete(room);
      if (wasReported) this.#send(server, { joined: [room] });
    }
  }

  #reportEmpty(): void {
    removeExpired(this.#reported);
    for (const [server, rooms] of this.#unreported) {
      const reported = this.#reported.get(server) ?? new RecentNames(SENT_NOTE_MEMORY_MS);
      this.#reported.set(server, reported);
      // a room that does not fit into `reported` is left out, because its first client would cause no note
      const empty = [...rooms].filter((room) => reported.add(room));
      if (empty.length > 0) this.#send(server, { empty });
    }
    this.#unreported.clear();
  }
}

/** Removes expired rooms, and servers that have no rooms left, because such a server may be gone. */
function removeExpired(byServer: Map<string, RecentNames>): void {
  for (const [server, rooms] of byServer) if (rooms.removeExpired() === 0) byServer.delete(server);
}
