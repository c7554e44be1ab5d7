/** Readers of one channel, in a process of its own. They follow redirects and moves, and check the numbers in the messages. */
import { exposeToParent } from '../../harness/remote.js';
import { LeanWebSocket } from '../../harness/websocket.js';

/** How many readers connect at a time. */
const CONNECTING_MAX = 64;
const RETRY_MS = 500;

export interface RoomSetup {
  readonly channel: string;
  /** The readers connect to these in turn. */
  readonly urls: readonly string[];
  readonly count: number;
  /** The start of the users' names; '' for anonymous readers. */
  readonly userPrefix: string;
}

export interface Tally {
  delivered: number;
  /** Messages that were skipped or came twice, gaps and errors. */
  faults: number;
  /** Connections that a node refused or closed without naming another. */
  refused: number;
  moves: number;
  redirects: number;
}

interface Frame {
  readonly type: string;
  readonly channel?: string;
  readonly data: number;
  readonly position: string;
  readonly url: string;
  readonly afterMs?: number;
}

class RoomReader {
  readonly #channel: string;
  readonly #user: string;
  readonly #tally: Tally;
  readonly #onSubscribed: () => void;
  #socket: LeanWebSocket | null = null;
  /** The connection before a move. As the protocol asks, it stays open until the reader has resumed at the new node. */
  #oldSocket: LeanWebSocket | null = null;
  #position = '';
  #next = 0;

  constructor(channel: string, user: string, tally: Tally, onSubscribed: () => void) {
    this.#channel = channel;
    this.#user = user;
    this.#tally = tally;
    this.#onSubscribed = onSubscribed;
  }

  connect(url: string): void {
    this.#socket?.destroy();
    const { hostname: host, port } = new URL(url);
    const subscribe = { type: 'subscribe', channel: this.#channel, after: this.#position || 'now' };
    const socket: LeanWebSocket = new LeanWebSocket(
      { host, port: Number(port), path: '/v1/ws' },
      {
        onOpen: () => socket.send(JSON.stringify([{ type: 'connect', user: this.#user || undefined }, subscribe])),
        onMessage: (data, start, end) => {
          if (socket === this.#socket) this.#onFrame(JSON.parse(data.toString('utf8', start, end)) as Frame, socket);
        },
        onClose: () => {
          if (socket !== this.#socket) return;
          this.#tally.refused++;
          setTimeout(() => this.connect(url), RETRY_MS);
        },
      },
    );
    this.#socket = socket;
  }

  leave(): void {
    this.#closeOldSocket();
    this.#socket?.destroy();
    this.#socket = null;
  }

  #move(url: string): void {
    this.#closeOldSocket();
    this.#oldSocket = this.#socket;
    this.#socket = null;
    this.connect(url);
  }

  #closeOldSocket(): void {
    this.#oldSocket?.destroy();
    this.#oldSocket = null;
  }

  #onFrame(frame: Frame, socket: LeanWebSocket): void {
    if (frame.channel !== undefined && frame.channel !== this.#channel) return;
    if (frame.type === 'message') {
      if (frame.data !== this.#next) this.#tally.faults++;
      this.#next = frame.data + 1;
      this.#position = frame.position;
      this.#tally.delivered++;
    } else if (frame.type === 'subscribed') {
      // a reader that resumes keeps its position, because the messages after it are still to come
      this.#position ||= frame.position;
      this.#closeOldSocket();
      this.#onSubscribed();
    } else if (frame.type === 'redirect') {
      this.#tally.redirects++;
      this.connect(frame.url);
    } else if (frame.type === 'move') {
      this.#tally.moves++;
      setTimeout(() => socket === this.#socket && this.#move(frame.url), frame.afterMs);
    } else if (frame.type === 'gap' || frame.type === 'error') this.#tally.faults++;
  }
}

export class RoomReaders {
  readonly #setup: RoomSetup;
  readonly #readers: RoomReader[] = [];
  readonly #tally: Tally = { delivered: 0, faults: 0, refused: 0, moves: 0, redirects: 0 };

  constructor(setup: RoomSetup) {
    this.#setup = setup;
  }

  /** Resolves when all have subscribed. */
  async connect(): Promise<void> {
    const { channel, urls, count, userPrefix } = this.#setup;
    const connectInTurn = async (): Promise<void> => {
      for (let i = this.#readers.length; i < count; i = this.#readers.length) {
        await new Promise<void>((resolve) => {
          const reader = new RoomReader(channel, userPrefix && userPrefix + i, this.#tally, resolve);
          this.#readers.push(reader);
          reader.connect(urls[i % urls.length]!);
        });
      }
    };
    await Promise.all(Array.from({ length: CONNECTING_MAX }, connectInTurn));
  }

  tally(): Tally {
    return this.#tally;
  }

  /** Closes all connections at once. */
  leave(): void {
    for (const reader of this.#readers) reader.leave();
  }
}

exposeToParent((setup: RoomSetup) => new RoomReaders(setup));
