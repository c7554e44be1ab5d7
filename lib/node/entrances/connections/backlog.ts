/**
 * One memory budget for all slow clients: data that they have not read, and parts of unfinished messages that they have
 * sent. When it is used up, the users who take most of it lose their largest connections until a quarter of it is free again.
 */
import type { ServerResponse } from 'node:http';
import type { Socket } from 'node:net';
import type { Stats } from '../../process/stats.js';

/** What one connection keeps in memory, because its client reads too slowly or has not finished a message. */
export interface ClientBacklog {
  readonly waitingBytes: number;
  /** A connection without a user counts as a user of its own. */
  readonly user?: string;
  /** Closes the connection without a close frame, because a client that does not read would not get it. */
  terminate(): void;
  logEnd?(why: string, reason: string): void;
}

/** The HTTP answers on one connection that its client has not read yet. */
export class PendingAnswers implements ClientBacklog {
  readonly #socket: Socket;
  readonly #responses = new Set<ServerResponse>();

  constructor(socket: Socket) {
    this.#socket = socket;
  }

  add(response: ServerResponse): void {
    this.#responses.add(response);
    response.on('close', () => this.#responses.delete(response));
  }

  get waitingBytes(): number {
    let bytes = 0;
    for (const response of this.#responses) bytes += response.writableLength;
    return bytes;
  }

  terminate(): void {
    this.#socket.destroy();
  }
}

/**
 * Connections are closed until at most this share of the budget is in use. It is below 1 so that this happens rarely, because
 * each search for the largest visits all clients.
 */
const TARGET_SHARE = 3 / 4;

export class ClientBacklogs {
  readonly #bytesMax: number;
  readonly #stats: Pick<Stats, 'closedSlow'>;
  /** As of each client's last `update`. All are measured again before any connection is closed. */
  readonly #bytesByClient = new Map<ClientBacklog, number>();
  #bytes = 0;

  constructor(bytesMax: number, stats: Pick<Stats, 'closedSlow'>) {
    this.#bytesMax = bytesMax;
    this.#stats = stats;
  }

  /** Call it whenever data of a connection has to wait. */
  update(client: ClientBacklog): void {
    this.#set(client, client.waitingBytes);
    if (this.#bytes > this.#bytesMax) this.#closeLargest();
  }

  delete(client: ClientBacklog): void {
    if (this.#bytesByClient.size > 0) this.#set(client, 0);
  }

  #set(client: ClientBacklog, bytes: number): void {
    this.#bytes += bytes - (this.#bytesByClient.get(client) ?? 0);
    if (bytes === 0) this.#bytesByClient.delete(client);
    else this.#bytesByClient.set(client, bytes);
  }

  #closeLargest(): void {
    for (const client of this.#bytesByClient.keys()) this.#set(client, client.waitingBytes);
    if (this.#bytes <= this.#bytesMax) return;
    for (const client of this.#inOrderOfClosing()) {
      if (this.#bytes <= this.#bytesMax * TARGET_SHARE) break;
      this.#set(client, 0);
      this.#stats.closedSlow++;
      client.logEnd?.('slow', 'slow clients have used up --client-memory (in createNode: clientMemory)');
      client.terminate();
    }
  }

  /**
   * A connection ranks by its own bytes plus those of its user's smaller connections. For example, a user's connections
   * of 3 and 2 MB rank as 5 and 2, so the first is closed before another user's single one of 4 MB.
   */
  #inOrderOfClosing(): ClientBacklog[] {
    const bytesOfUsers = new Map<string, number>();
    const smallestFirst = [...this.#bytesByClient].sort(([, a], [, b]) => a - b);
    const ranked = smallestFirst.map(([client, bytes]) => {
      const { user = '' } = client;
      const rank = bytes + (bytesOfUsers.get(user) ?? 0);
      if (user !== '') bytesOfUsers.set(user, rank);
      return { client, rank };
    });
    return ranked.sort((a, b) => b.rank - a.rank).map(({ client }) => client);
  }
}
